"""Provides the programs that a target's servers need in the nodes.

They are Debian packages in an image, or the programs of this host. To run programs of this host,
nodes see the host's folders under the same paths. So a program finds its libraries, its runtime
(such as Java) and its settings in ``/etc``.
"""

from __future__ import annotations

import shutil
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

from harness.core.errors import EnvironmentFailure
from harness.core.programs import HasFolders, Program, programs_of
from harness.runtime import programs as host
from harness.runtime.docker import hostbase, images
from harness.runtime.docker.engine import Engine, EngineFailure
from harness.runtime.docker.owner import BUILT_ON, IMAGE
from harness.runtime.transport import HARNESS

REPOSITORY = "quorum-harness-target"

_NODE_FOLDERS = frozenset({"dev", "proc", "run", "sys", "tmp", "var"})
"""Top-level folders that nodes do not share with the host, because every node has its own."""
_OTHER_FOLDERS = frozenset({"boot", "lost+found", "media", "mnt"})
"""Top-level folders in which no programs are installed."""
_OF_THE_DISTRIBUTION = frozenset(map(Path, ("/bin", "/sbin", "/usr/bin", "/usr/sbin")))

_INSTALL = """\
RUN timeout 60 apt-get -qq update && \
timeout 300 apt-get -qq install --no-install-recommends -y {packages} && \
rm -rf /var/lib/apt/lists/*
"""


def lacking(engine: Engine, program: Program) -> str | None:
    """Why a program is not available to nodes, and how to install it. None if it is available."""
    return None if _has_package_manager(engine) and program.package else host.missing(program)


def version(engine: Engine, program: Program) -> str | None:
    """The version of a program that nodes would run. None if it is unknown.

    It is unknown if nodes get the program as a Debian package, because the package is only
    installed later, when the image is built.
    """
    return None if _has_package_manager(engine) and _is_packaged(program) else host.version(program)


def provide(
    engine: Engine, node: str, target: object, say: Callable[[str], None]
) -> tuple[str, tuple[str, ...]]:
    """Provides the programs that a target's servers need.

    Returns the image for the nodes, and the folders of this host that the nodes must see. ``node``
    is the harness's own image for nodes.

    Raises:
        EnvironmentFailure: a program is not available; the message says why.
    """
    programs = programs_of(target)
    files = target.folders if isinstance(target, HasFolders) else ()
    if not programs and not files:
        return node, ()
    if files or images.is_on_host_base(node) or not all(map(_is_packaged, programs)):
        for item in programs:
            if missing := host.missing(item):
                raise EnvironmentFailure(missing)
        say("nodes see this host's folders and run its programs")
        builds = (str(path.parent) for item in programs for path in _own_build(item))
        return node, tuple(sorted({*_host_folders(), *files, *builds, HARNESS}))
    return _image_with(engine, node, programs, say), ()


def _is_packaged(program: Program) -> bool:
    """Whether Debian's package may stand for a program."""
    return bool(program.package) and not _own_build(program)


def _own_build(program: Program) -> set[Path]:
    """Where the PATH has a program that is not the distribution's, and the target of its link."""
    found = shutil.which(program.name) if program.package and sys.platform == "linux" else None
    if found is None or "/" in program.name or Path(found).parent in _OF_THE_DISTRIBUTION:
        return set()
    return {Path(found).absolute(), Path(found).resolve()}


def _host_folders() -> list[str]:
    skipped = _NODE_FOLDERS | _OTHER_FOLDERS
    return [str(it) for it in Path("/").iterdir() if it.is_dir() and it.name not in skipped]


def _image_with(
    engine: Engine, node: str, programs: Sequence[Program], say: Callable[[str], None]
) -> str:
    step = _INSTALL.format(packages=" ".join(sorted(item.package for item in programs)))
    text = f"ARG BASE\nFROM ${{BASE}}\nLABEL {IMAGE}=target {BUILT_ON}={node}\n{step}"
    files = {"Dockerfile": text.encode()}
    tag = f"{REPOSITORY}:{images.content_tag([], files)}"
    names = ", ".join(item.name for item in programs)
    if not engine.has_image(tag):
        try:
            engine.build(images.archive(files), tag, {"BASE": node})
        except EngineFailure as error:
            raise EnvironmentFailure(f"cannot build an image with {names}: {error}") from error
    say(f"image {tag} with {names} from Debian")
    return tag


def _has_package_manager(engine: Engine) -> bool:
    """Are nodes built on the official Python image, which has a package manager?"""
    return bool(hostbase.unavailable()) or engine.has_image(images.SLIM)
