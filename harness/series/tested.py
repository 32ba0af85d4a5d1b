"""Identifies the code that a suite tests."""

from __future__ import annotations

import hashlib
import os
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from harness import __version__
from harness.core.cluster.compose_paths import split_paths, with_override
from harness.core.errors import UsageError
from harness.core.plan import RunSpec
from harness.runs.plan.plugins import names_an_application
from harness.runs.versions import code
from harness.suite_results.novelty import Tested
from harness.target.adapters.custom.command_line import words_of


def tested_code(config: Path, specs: Iterable[RunSpec], out: Path) -> Tested:
    """The state of the repository around ``config``, of the files in ``specs``, and of the harness.

    An edit of ``config`` is no change here, because suites compare the options themselves.
    """
    commit = _git(config.parent, "rev-parse", "--verify", "HEAD").decode().strip()
    named = sorted({path for spec in specs for path in named_files(spec)})
    return Tested(
        commit,
        _digest(_changes(config, out)) if commit else "",
        _digest(filter(None, map(content_digest, named))),
        f"{__version__} {code()}",
    )


def _changes(config: Path, out: Path) -> Iterator[bytes]:
    """Yields the changes of tracked files, and the name and content of each untracked file."""
    folder, paths = config.parent, ("--", ":/", f":(exclude,literal){config.name}")
    if diff := _git(
        folder, "diff", "--binary", "--no-ext-diff", "--submodule=diff", "HEAD", *paths
    ):
        yield diff
    results = (out.resolve(), (folder / "runs").resolve())
    listed = _git(folder, "ls-files", "-z", "--others", "--exclude-standard", *paths)
    for name in filter(None, listed.split(b"\0")):
        path = Path(os.path.normpath(folder.resolve() / os.fsdecode(name)))
        if "__pycache__" not in path.parts and not any(map(path.is_relative_to, results)):
            yield name + content_digest(path)


def named_files(spec: RunSpec) -> Iterator[Path]:
    """Yields the words of the options that may be files. git may ignore such a file."""
    words = [file for path in split_paths(spec.compose) for file in with_override(path)]
    words += [spec.kubernetes, spec.client.partition(":")[0], *spec.plugins]
    words += [spec.workload.partition(":")[0]] if names_an_application(spec.workload) else []
    for command in (spec.server, spec.upgrade, spec.rejoin, spec.maelstrom, spec.client):
        with suppress(UsageError):  # The option is not set, or is a path instead of a command.
            words += words_of(command)
    return (Path(word).absolute() for word in words)


def content_digest(path: Path) -> bytes:
    """A digest of a file. Empty if this is not a regular file, or if it cannot be read."""
    with suppress(OSError):
        if path.is_file():
            with path.open("rb") as file:
                return hashlib.file_digest(file, "sha256").digest()
    return b""


def _digest(parts: Iterable[bytes]) -> str:
    whole = b"\0".join(parts)
    return hashlib.sha256(whole).hexdigest()[:12] if whole else ""


def _git(folder: Path, *arguments: str) -> bytes:
    """The output of a git command. Empty if git is missing or the command fails."""
    command = ["git", "--no-optional-locks", "-C", str(folder), *arguments]
    try:
        return subprocess.run(command, capture_output=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        return b""
