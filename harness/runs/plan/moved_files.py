"""Finds the files that a stored run names, in another checkout of the user's repository.

The run may come from another machine, and it does not record the folder in which it was started.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable
from dataclasses import dataclass, replace
from os.path import lexists, normpath
from pathlib import Path

from harness.core.cluster.compose_paths import join_paths, split_paths
from harness.core.plan import RunSpec
from harness.runs.plan.plugins import names_a_class, names_an_application

_PATH = re.compile(r"[^=:,]+")
"""The parts of a word that can be a path, as in ``--config=a.toml`` and ``client.py:Shop``."""


def start_folder(spec: RunSpec, run: Path, root: Path) -> Path:
    """The folder in which a run was probably started, relative to the repository's ``root``.

    This is the current folder, unless a folder around the run has more of the run's files.
    """
    paths: list[str] = []

    def note(path: str) -> str:
        paths.append(path)
        return path

    _with_system(_with_test(spec, note), note)  # This only collects the paths.
    candidates = (Path.cwd(), *run.resolve().parents, root)
    inside = (folder for folder in candidates if folder.is_relative_to(root))
    best = max(inside, key=lambda folder: sum((folder / path).is_file() for path in paths))
    return best.relative_to(root)


@dataclass(frozen=True, slots=True)
class Move:
    """Moves the paths of a run from the user's working tree ``home`` to ``checkout``.

    ``folder`` is where the run starts, relative to the top of either.
    """

    home: Path
    checkout: Path
    folder: Path

    def system(self, spec: RunSpec) -> RunSpec:
        """Changes the paths of the Compose file or manifest, and in commands that start nodes."""
        return replace(_with_system(spec, self._path), config="")

    def test(self, spec: RunSpec) -> RunSpec:
        """Changes the paths of the client, the application and the plug-ins."""
        return _with_test(spec, self._path)

    def _path(self, text: str) -> str:
        """The checkout's version of a file. If it has none, the user's file.

        A text that names no file stays as it is.
        """
        path = Path(text)
        if not path.is_absolute():
            own = self.home / self.folder / path
            lacking = not lexists(self.checkout / self.folder / path) and own.is_file()
            return normpath(own) if lacking else text
        # The file itself may be a link, as the Python of a virtual environment is.
        real = path.parent.resolve() / path.name
        if real.is_relative_to(self.home):
            moved = self.checkout / real.relative_to(self.home)
            return str(moved) if lexists(moved) else text
        if lexists(path):
            return text
        # The path is from another machine. Its end is the path within the repository.
        ends = (Path(*path.parts[first:]) for first in range(1, len(path.parts)))
        found = (top / end for end in ends for top in (self.checkout, self.home))
        return str(next(filter(Path.is_file, found), text))


def _with_system(spec: RunSpec, change: Callable[[str], str]) -> RunSpec:
    """Applies ``change`` to each possible path in the options that start the servers."""
    return replace(
        spec,
        compose=join_paths(map(change, split_paths(spec.compose))),
        kubernetes=spec.kubernetes and change(spec.kubernetes),
        ssh=_command(spec.ssh, change),
        kubectl=_command(spec.kubectl, change),
        server=_command(spec.server, change),
        upgrade=_command(spec.upgrade, change) if spec.server else spec.upgrade,
        rejoin=_command(spec.rejoin, change) if spec.server else spec.rejoin,
        maelstrom=_command(spec.maelstrom, change),
    )


def _with_test(spec: RunSpec, change: Callable[[str], str]) -> RunSpec:
    """Applies ``change`` to the paths of the client, the application and the plug-ins."""
    file, colon, name = spec.client.partition(":")
    is_class = names_a_class(file) or names_a_class(change(file))
    client = change(file) + colon + name if is_class else _command(spec.client, change)
    if names_an_application(spec.workload):
        file, colon, name = spec.workload.partition(":")
        spec = replace(spec, workload=change(file) + colon + name)
    return replace(
        spec,
        client=client,
        embedded=spec.embedded and client,
        plugins=tuple(map(change, spec.plugins)),
    )


def _command(command: str, change: Callable[[str], str]) -> str:
    words = shlex.split(command)
    changed = [_PATH.sub(lambda match: change(match[0]), word) for word in words]
    return command if changed == words else shlex.join(changed)
