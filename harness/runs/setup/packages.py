"""Finds the programs behind a start script, and the packages that they come from.

No such program is asked for its version, because it may ignore the option and start a server.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from importlib import metadata
from mmap import ACCESS_READ, mmap
from pathlib import Path

from harness.runtime.programs import run

LIMIT_S = 5.0
_MOST_PATHS = 8
"""The packages of at most this number of files are looked up."""
_OF_DETECTORS = b"san_init", b"__ubsan_handle", b"vgpreload"


@dataclass(frozen=True, slots=True)
class Process:
    """A process of a server. ``stamp`` changes when its program is replaced."""

    program: Path
    stamp: str
    argv: tuple[str, ...]


def writers_of(log: Path) -> Iterator[Process]:
    """The processes of this host whose output goes to a node's log, the oldest first."""
    for folder in sorted(Path("/proc").glob("[0-9]*"), key=lambda it: int(it.name)):
        with suppress(OSError):  # It has ended, or belongs to another user.
            outputs = (folder / "fd" / number for number in ("1", "2"))  # stdout and stderr
            # A server may know its home by another path.
            if any(link.readlink().name == log.name and link.samefile(log) for link in outputs):
                argv = (folder / "cmdline").read_text("utf-8", "replace").rstrip("\0").split("\0")
                status = (folder / "exe").stat()
                stamp = f"{status.st_size} {status.st_mtime_ns}"
                yield Process((folder / "exe").readlink(), stamp, tuple(argv))


def has_detector(program: Path) -> bool:
    """Whether a program was built with a sanitizer or a race detector, or is Valgrind."""
    with (
        suppress(OSError, ValueError),
        program.open("rb") as file,
        mmap(file.fileno(), 0, access=ACCESS_READ) as content,
    ):
        return any(content.find(symbol) >= 0 for symbol in _OF_DETECTORS)
    return False


def of_processes(processes: Iterable[Process]) -> Iterator[str]:
    """The packages of programs, and of the scripts and archives in their arguments."""
    paths: list[Path] = []
    for process in processes:
        arguments = ":".join(process.argv[1:]).split(":")  # A colon also separates a list of paths.
        for word in (*arguments, str(process.program)):
            if word.startswith("/") and os.path.isfile(word):  # noqa: PTH113
                paths.append(Path(word).resolve())
    for path in [*dict.fromkeys(paths)][:_MOST_PATHS]:
        if package := _of_conda(path) or _of_debian(path):
            yield package


def _of_conda(path: Path) -> str:
    for prefix in path.parents:
        for file in prefix.glob("conda-meta/*-*-*.json"):
            if json.dumps(str(path.relative_to(prefix))).encode() in file.read_bytes():
                name, version, _ = file.name.rsplit("-", 2)
                return f"{name} {version} (conda)"
    return ""


def _of_debian(path: Path) -> str:
    """The Debian package of a file. Empty if it has none, or one that every machine has."""
    name = run(["dpkg-query", "--search", str(path)], LIMIT_S).stdout.partition(": ")[0]
    form = "--showformat=${Priority} ${Package} ${Version} (deb)"
    shown = name and run(["dpkg-query", "--show", form, name], LIMIT_S).stdout
    priority, _, package = shown.partition(" ")
    return "" if priority == "required" else package


def of_compose(file: Path) -> Iterator[str]:
    """The images in the Compose file of a run, whose variables are resolved."""
    with suppress(FileNotFoundError):
        for service in json.loads(file.read_bytes())["services"].values():
            if "image" in service:
                yield f"{service['image']} (image)"


def of_modules(modules: Iterable[str]) -> Iterator[str]:
    """The installed packages that have these Python modules."""
    names = {it.partition(".")[0] for it in modules} - {*sys.stdlib_module_names, "harness"}
    known = metadata.packages_distributions() if names else {}
    for package in sorted({it for name in names for it in known.get(name, ())}):
        yield f"{package} {metadata.version(package)}"
