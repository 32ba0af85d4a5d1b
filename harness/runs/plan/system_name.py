"""Finds a name for the user's system."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from pathlib import Path

from harness.core.cluster.compose_paths import first_path
from harness.core.cluster.service_commands import service_commands
from harness.core.errors import UsageError
from harness.core.features import sql_databases
from harness.core.plan import REFERENCE, RunSpec
from harness.target.adapters.custom.command_line import words_of

_LAUNCHER = re.compile(r"(python|pypy|(ba|da|z)?sh|node|java|ruby|perl|dotnet|env|uv|go)[\d.]*")
"""Programs that only run another one."""
_VAGUE = re.compile(
    r"((start|run|launch|entrypoint|serve|server|service|node|main|app|index|cluster|client|docker"
    r"|compose|deploy|scripts?|bin|src|tests?|tmp)|[\W\d_])*",
    re.IGNORECASE,
)
"""Names of files and folders that would fit any system."""


def system_name(spec: RunSpec) -> str:
    """The name of the system in reports: the target, or a name derived from how it starts."""
    return _name(spec, is_for_ids=False)


def stable_name(spec: RunSpec) -> str:
    """The name for the ids of findings, if it differs from :func:`system_name`.

    It depends neither on the checkout's folder nor on the release.
    """
    name = _name(spec, is_for_ids=True)
    return spec.stable_name or ("" if name == system_name(spec) else name)


def _name(spec: RunSpec, *, is_for_ids: bool) -> str:
    """The first candidate that is not vague. For ids, the checkout and its parents are skipped."""
    if spec.sql and spec.target == REFERENCE:
        return sql_databases().dialect(spec.sql).title
    if not spec.client or spec.target != REFERENCE:
        return spec.target
    names = []
    checkout = Path(os.sep)
    for candidate in _candidates(spec, is_for_ids=is_for_ids):
        if isinstance(candidate, str):
            names.append(candidate)
        elif is_for_ids and (candidate in checkout.parents or _holds_checkout(candidate)):
            checkout = candidate
        else:
            names.append(candidate.name)
    return next((name for name in names if not _VAGUE.fullmatch(name)), "system")


def _holds_checkout(folder: Path) -> bool:
    """Whether a folder is the checkout or above it. Without git, that is the current folder."""
    folder = folder.resolve()
    roots = (one for one in (folder, *folder.parents) if os.path.lexists(one / ".git"))
    return next(roots, Path.cwd()).is_relative_to(folder)


def _candidates(spec: RunSpec, *, is_for_ids: bool) -> Iterator[str | Path]:
    """Yields possible names of the system, the best first. A path stands for a folder's name."""
    if spec.compose:
        yield from _folders(first_path(spec.compose).resolve())
    elif spec.kubernetes.lower().endswith((".yaml", ".yml", ".json")) or spec.pid_file:
        yield Path(spec.kubernetes or spec.pid_file).stem
    elif spec.kubernetes or spec.unit:
        place = Path(spec.kubernetes)
        yield place if place.name else spec.unit.removesuffix(".service")
    elif commands := service_commands(spec.server):
        # No single service stands for the system, unless all run the same program.
        first, *others = ([*_of_command(*words_of(command))] for command in commands.values())
        yield from (name for name in first if all(name in names for names in others))
        yield Path(spec.client.partition(":")[0]).resolve().parent
    elif spec.server:
        words = words_of(spec.server)
        yield from _of_command(*(words if is_for_ids else map(_without_launcher_folder, words)))
    elif spec.containers:
        yield re.split(r"[=,]", spec.containers[0])[-1]
    if (file := spec.client.partition(":")[0]).endswith(".py"):
        yield Path(file).stem


def _without_launcher_folder(word: str) -> str:
    """The folder of an interpreter, such as ``.venv``, says nothing about the system."""
    name = Path(word).name
    return name if _LAUNCHER.fullmatch(name) else word


def _of_command(program: str, *arguments: str) -> Iterator[str | Path]:
    """Yields possible names from a command: its module, its files, and the first one's folders."""
    if re.match(r"\w+=", program):  # Its value may be a secret, which must not become the name.
        raise UsageError(
            "A server's command is not run by a shell. Put `env` before its variables."
        )
    # Path.is_file would raise an error for a word that is too long to be a path.
    files = [Path(it) for it in arguments if os.path.isfile(it)]  # noqa: PTH113
    if not _LAUNCHER.fullmatch(Path(program).name):
        files = [Path(program), *(it for it in files if os.access(it, os.X_OK))]
    elif arguments[:1] == ("-m",):
        module = "".join(arguments[1:2])
        yield from reversed(module.split("."))
    yield from (file.stem for file in files if not _LAUNCHER.fullmatch(file.name))
    if files:
        yield from _folders(files[0])


def _folders(file: Path) -> tuple[Path, Path]:
    return file.parent, file.parent.parent
