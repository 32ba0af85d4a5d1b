"""Builds the images of a Compose file under the harness's tags, and pulls the missing ones.

A build moves no tag of the user, and exports nothing. A service that builds on the image of
another one gets a changed copy of its Dockerfile.
"""

from __future__ import annotations

import asyncio
import json
import shutil
from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress
from functools import partial
from graphlib import CycleError, TopologicalSorter
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.errors import UsageError
from harness.core.util.answers import known_answers
from harness.core.util.dry_run import skips
from harness.runtime.docker import compose, dockerfiles, images, leftovers
from harness.runtime.docker.compose_config import File
from harness.runtime.docker.compose_images import (
    REPOSITORY,
    build_of,
    builder_of,
    builders,
    image_of,
    users_image,
)
from harness.runtime.docker.compose_nodes import has_container
from harness.runtime.docker.engine import Engine, EngineFailure
from harness.runtime.docker.owner import CONTEXT, IMAGE

NOT_BUILT = "images cannot be built, so existing ones are used"
"""The start of the note of a run whose images may be older than their source files."""

_CHANGING_OTHER_IMAGES = ("tags", "cache_to", "pull")
_IMAGE_CONTEXT = "docker-image://"


async def provide_images(
    file: File, original: str, names: Collection[str], engine: Engine
) -> str | None:
    """Provides the images of these services. Returns the first error.

    All runs of a command use the images of its first build. ``original`` is the value of
    ``--compose``.

    Raises:
        UsageError: images are built on each other in a cycle.
    """
    names = [name for name in names if has_container(file["services"][name])]
    absent = [name for name in names if not engine.has_image(image_of(file, name))]
    listed = ", ".join(absent)
    if skips(
        listed and f"the volumes in the images of {listed}, which are not built or pulled yet"
    ):
        return listed and "a dry run builds and pulls no image. Make one real run first"
    built = [name for name in names if builder_of(file, users_image(file, name))]
    with TemporaryDirectory() as temporary:
        folder = Path(temporary)
        changed, bases = for_build(file, folder)
        do = partial(compose.execute, changed, folder / "compose.json", REPOSITORY, original)
        recipes = [(image_of(file, name), build_of(file, name)) for name in bases]
        question, answers = ("build", original, json.dumps(recipes)), known_answers()
        if built and (question not in answers or {*built} & {*absent}):
            answers[question] = await _build_in_order(bases, partial(do, "build"))
            if answers[question]:
                await asyncio.to_thread(_copy_users_images, file, engine)
            contexts = [_labels(file, name)[CONTEXT] for name in bases]
            await asyncio.to_thread(leftovers.remove_stale_builds, engine, contexts)
        error: str | None = answers[question] if built else None
        missing = [name for name in absent if name not in built]
        return error or (await do("pull", *missing) if missing else None)


def for_build(file: File, folder: Path) -> tuple[File, dict[str, set[str]]]:
    """The file to build with, and for each built service those on whose images it is built.

    Changed Dockerfiles are written to ``folder``.
    """
    services, bases = {}, {name: set[str]() for name in builders(file)}
    for name, service in file["services"].items():
        changed = services[name] = dict(service)
        if has_container(service):
            changed["image"] = image_of(file, name)
        if "build" not in service:
            continue
        build = changed["build"] = build_of(file, name)
        for key in _CHANGING_OTHER_IMAGES:
            build.pop(key, None)
        build["labels"] = compose.merged(build.get("labels"), _labels(file, name))
        if name in bases:
            own_base = partial(_own_base, file, name, bases[name])
            _replace_bases(build, own_base, folder / f"{name}.Dockerfile")
    others = {key: value for key, value in file.items() if key != "name"}
    return others | {"services": services}, bases


def _labels(file: File, service: str) -> dict[str, str]:
    context = build_of(file, service)["context"].replace("$$", "$")
    # The address of a repository may contain a password.
    return {IMAGE: "compose", CONTEXT: context if Path(context).is_absolute() else ""}


def _own_base(file: File, service: str, bases: set[str], image: str) -> str:
    """The image that a service is built on in place of ``image``. Adds its builder to ``bases``."""
    builder = builder_of(file, image)
    if builder in ("", builder_of(file, users_image(file, service))):
        return image
    bases.add(builder)
    return image_of(file, builder)


def _replace_bases(build: File, replace: Callable[[str], str], copy: Path) -> None:
    """Changes a ``build``. If its Dockerfile must change too, it uses ``copy`` instead."""
    contexts = compose.merged(build.get("additional_contexts"), {})
    for name, context in contexts.items():
        if context.startswith(_IMAGE_CONTEXT):
            contexts[name] = _IMAGE_CONTEXT + replace(context.removeprefix(_IMAGE_CONTEXT))
            build["additional_contexts"] = contexts
    given = compose.merged(build.get("args"), {})
    arguments = {name: str(value) for name, value in given.items() if value is not None}
    path = Path(build["context"].replace("$$", "$"), build.get("dockerfile", "Dockerfile"))
    try:
        inline = build.get("dockerfile_inline", "").replace("$$", "$")
        text = inline or path.read_text("utf-8-sig", "surrogateescape")
    except OSError:
        return  # The context is remote, or Compose reports the error.
    changed = dockerfiles.with_images(
        text, arguments, lambda image: image if image in contexts else replace(image)
    )
    if changed != text:
        copy.write_text(changed, "utf-8", "surrogateescape")
        with suppress(FileNotFoundError):
            shutil.copyfile(f"{path}.dockerignore", f"{copy}.dockerignore")
        build.pop("dockerfile_inline", None)
        build["dockerfile"] = str(copy)


async def _build_in_order(
    bases: dict[str, set[str]], build: Callable[..., Awaitable[str | None]]
) -> str | None:
    """Compose builds side by side, because it does not read the Dockerfiles."""
    order = TopologicalSorter(bases)
    try:
        order.prepare()
    except CycleError as error:
        names = " and ".join(sorted({*error.args[1]}))
        raise UsageError(
            f"The images of {names} are built on each other. Give one of them another base."
        ) from None
    while ready := order.get_ready():
        if error_words := await build(*ready):
            return error_words
        order.done(*ready)
    return None


def _copy_users_images(file: File, engine: Engine) -> None:
    """Gives the harness's tags to copies of the images that ``docker compose up`` would start."""
    for name in builders(file):
        if engine.has_image(image := users_image(file, name)):
            labels = (f"{key}={json.dumps(value)}" for key, value in _labels(file, name).items())
            recipe = f"FROM {image}\nLABEL {' '.join(labels)}\n".replace("$", r"\$")
            with suppress(EngineFailure):
                context = images.archive({"Dockerfile": recipe.encode()})
                engine.build(context, image_of(file, name), {})
