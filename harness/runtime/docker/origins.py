"""Finds the images and the files from which a user's containers are made."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, suppress
from pathlib import Path

from harness.runtime.docker import bind_mounts, external
from harness.runtime.docker.compose_config import File
from harness.runtime.docker.compose_images import builder_of
from harness.runtime.docker.compose_nodes import is_active
from harness.runtime.docker.engine import Engine, NotFound


def paths_of(file: File, folder: Path) -> Iterator[Path]:
    """What the services of a Compose file build, mount or get as configuration."""
    for service in filter(is_active, file["services"].values()):
        if build := service.get("build"):
            build = {"context": build} if isinstance(build, str) else build
            context = folder / build.get("context", ".")
            yield context / build.get("dockerfile", "Dockerfile")
            yield context
    for config in (file.get("configs") or {}).values():
        if path := (config or {}).get("file"):
            yield folder / path
    yield from (source.path for source in bind_mounts.sources(file, folder))


def ready_made_images(file: File) -> list[str]:
    """The images that a run does not build. The others follow from their files."""
    named = (one.get("image") for one in file["services"].values() if is_active(one))
    return [image for image in named if image and not builder_of(file, image)]


def image_ids(tags: Iterable[str]) -> dict[str, str]:
    """The id of each of these images that the engine has."""
    ids = {}
    with closing(Engine.connect()) as engine:
        for tag in tags:
            with suppress(NotFound):
                ids[tag] = str(engine.inspect_image(tag)["Id"])
    return ids


def image_ids_of_containers(names: Sequence[str]) -> dict[str, str]:
    """The id of the image of each running container, for a value of ``--containers``."""
    with closing(Engine.connect()) as engine:
        found = external.find(engine, names)
        return {name: engine.image_of(container) for name, container in found.items()}
