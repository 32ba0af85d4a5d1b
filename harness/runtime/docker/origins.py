"""Finds the images and the files from which a user's containers are made."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from harness.runtime.docker import bind_mounts, compose, dockerfiles, external
from harness.runtime.docker.compose_config import File
from harness.runtime.docker.compose_images import build_of, builder_of, builders
from harness.runtime.docker.compose_nodes import is_active
from harness.runtime.docker.engine import Engine, NotFound, matcher_of


def paths_of(file: File, folder: Path) -> Iterator[Path]:
    """The Dockerfiles of a Compose file, and what its services mount or get as configuration."""
    yield from (_dockerfile(build_of(file, name), folder) for name in builders(file))
    for config in (file.get("configs") or {}).values():
        if path := (config or {}).get("file"):
            yield folder / path
    yield from (source.path for source in bind_mounts.sources(file, folder))


def contexts_of(file: File, folder: Path) -> list[Path]:
    """The folders from which a run builds images."""
    builds = [build_of(file, name) for name in builders(file)]
    further = (compose.merged(build.get("additional_contexts"), {}) for build in builds)
    names = (
        *(build["context"] for build in builds),
        *(it for one in further for it in one.values()),
    )
    return [folder / name for name in dict.fromkeys(names)]


def is_sent(context: Path, named: Sequence[Path] = ()) -> Callable[[Path], bool]:
    """Says whether a build may get a file of its context. ``named`` includes the Dockerfiles.

    Their own lists replace ``.dockerignore``, but not with each builder. So all files count then.
    """
    if any(Path(f"{path}.dockerignore").exists() for path in (context / "Dockerfile", *named)):
        return lambda _: True
    lines: list[str] = []
    with suppress(OSError):
        lines = (context / ".dockerignore").read_text("utf-8", "replace").splitlines()
    is_ignored = matcher_of([line.strip() for line in lines if not line.startswith("#")])
    return lambda path: not is_ignored(path.relative_to(context))


def ready_made_images(file: File) -> list[str]:
    """The images that a run does not build, including those on which it builds."""
    images = [one.get("image") for one in file["services"].values() if is_active(one)]

    def note(image: str) -> str:
        images.append(image)
        return image

    for build in (build_of(file, name) for name in builders(file)):
        given = compose.merged(build.get("args"), {})
        arguments = {name: str(value) for name, value in given.items() if value is not None}
        with suppress(OSError):  # The context is remote, or Compose reports the error.
            text = build.get("dockerfile_inline") or _dockerfile(build).read_text(
                "utf-8", "replace"
            )
            dockerfiles.with_images(text, arguments, note)
    return [image for image in dict.fromkeys(images) if image and not builder_of(file, image)]


def _dockerfile(build: Mapping[str, Any], folder: Path = Path()) -> Path:
    return Path(folder, build["context"], build.get("dockerfile", "Dockerfile"))


def contents(images: Mapping[str, str]) -> dict[str, object]:
    """The layers and the settings of each of these images that the engine has.

    The id of an image is no use, because with containerd it changes with each build.
    """
    found: dict[str, object] = {}
    with closing(Engine.connect()) as engine:
        for name, image in images.items():
            with suppress(NotFound):
                described = engine.inspect_image(image)
                found[name] = described.get("RootFS"), described.get("Config")
    return found


def contents_of_containers(names: Sequence[str]) -> dict[str, object]:
    """The same for the image of each running container, for a value of ``--containers``."""
    with closing(Engine.connect()) as engine:
        found = external.find(engine, names).items()
        return contents({f"the image of {name}": engine.image_of(one) for name, one in found})
