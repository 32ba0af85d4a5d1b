"""Finds and removes what earlier runs left on the engine. Labels show what belongs to a run."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path

from harness.runtime.docker import compose_images, images, programs
from harness.runtime.docker.engine import DockerObject, Engine, EngineFailure, NotFound
from harness.runtime.docker.owner import (
    BUILT_ON,
    CONTEXT,
    IMAGE,
    RESUME,
    ROLE,
    RUN,
    is_dead,
    project_of,
)

_REPOSITORIES = (
    programs.REPOSITORY,
    images.NODE_REPOSITORY,
    images.BASE_REPOSITORY,
    compose_images.REPOSITORY,
)


def dead_runs(engine: Engine) -> Mapping[str, Sequence[DockerObject]]:
    """The objects of runs that are over, by run id."""
    runs = defaultdict(list)
    for found in engine.objects(RUN):
        runs[found.labels[RUN]].append(found)
    return {run_id: objects for run_id, objects in sorted(runs.items()) if _is_over(objects)}


def _is_over(objects: Sequence[DockerObject]) -> bool:
    agent_runs = any(it.labels.get(ROLE) == "agent" and it.state == "running" for it in objects)
    return all(is_dead(it.labels, agent_runs) for it in objects)


def describe(found: DockerObject) -> str:
    """A description of an object of a run."""
    names = found.labels.get(RESUME)
    return f"{found} (and any pause or stop of {names})" if names else str(found)


def remove(engine: Engine, run_id: str) -> list[str]:
    """Removes everything that a run created, and resumes the external containers that it used.

    Returns a description of each action.

    Raises:
        EngineFailure: an object cannot be removed. All others are removed nevertheless.
    """
    objects = engine.objects(f"{RUN}={run_id}")
    # The container of a hook has only Compose's labels, and stays if the hook fails.
    of_project = engine.containers(f"com.docker.compose.project={project_of(run_id)}")
    objects += [found for found in of_project if RUN not in found.labels]
    actions, failures = [describe(it) for it in objects], []

    def attempt(act: Callable[..., str | None], *arguments: object) -> None:
        try:
            if action := act(*arguments):
                actions.append(action)
        except EngineFailure as error:
            failures.append(error)

    containers = [it.id for it in objects if it.kind == "container"]
    with ThreadPoolExecutor(max_workers=8) as pool:
        list(pool.map(partial(attempt, engine.remove), containers))
    for found in objects:
        if found.kind != "container":
            before = len(failures)
            for name in found.labels.get(RESUME, "").split():
                attempt(_resume, engine, name)
            # Otherwise the label stays, so that the next cleanup tries again.
            if len(failures) == before:
                attempt(engine.remove, found.id, found.kind)
    if failures:
        raise failures[0]
    return actions


def _resume(engine: Engine, name: str) -> str | None:
    """Starts or resumes an external container that a run stopped. Returns what it did."""
    try:
        state = engine.inspect(name).state
    except NotFound:
        return None
    if state == "running":
        return None
    (engine.unpause if state == "paused" else engine.start)(name)
    return f"container {name} (runs again)"


def old_images(engine: Engine) -> Iterator[DockerObject]:
    """Finds images of the harness that the installed version of the harness does not use.

    The images of Compose files are among them, because a run builds these again.

    Some of them have no name. Such an image remains when two runs build the same image at the same
    time.
    """
    candidates = images.candidates()
    wanted = {*candidates, *(base.reference for base in candidates.values())}
    # Images of targets come first, then those of nodes, because an image cannot be removed before
    # those that are built on it.
    found = sorted(engine.images(IMAGE), key=lambda it: it.name, reverse=True)
    for image in found:
        ours = image.name.startswith((*_REPOSITORIES, image.id))
        if ours and wanted.isdisjoint((image.name, image.labels.get(BUILT_ON))):
            yield image


def remove_old_images(engine: Engine) -> list[str]:
    """Removes the images that :func:`old_images` finds, except those that are in use.

    Returns a description of each removed image.
    """
    removed = []
    for image in old_images(engine):
        with suppress(EngineFailure):
            engine.remove_image(image.name)
            removed.append(describe_old(image))
    return removed


def describe_old(image: DockerObject) -> str:
    """A description of an old image."""
    if CONTEXT in image.labels:
        return f"image {image.name} (of a Compose file)"
    return f"image {image.name[:40]} (of another version)"


def remove_stale_builds(engine: Engine, built: Collection[str]) -> None:
    """Removes the images of Compose files that were replaced, or whose folder is gone.

    Only images of the folders ``built`` count as replaced, because a build that is under way also
    has images without a tag. An image stays as long as a container uses it.
    """
    for image in engine.images(CONTEXT):
        has_tag, folder = image.name != image.id, image.labels[CONTEXT]
        if has_tag and not image.name.startswith(f"{compose_images.REPOSITORY}:"):
            continue
        with suppress(EngineFailure, OSError):
            if (not has_tag and folder in built) or not Path(folder).exists():
                engine.remove_image(image.name)
