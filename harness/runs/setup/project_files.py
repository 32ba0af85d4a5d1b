"""Lists the files of the user's project, and those that the options of a run name."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path

from harness.core.cluster.compose_paths import split_paths, with_override
from harness.core.plan import COMMANDS, RunSpec
from harness.histories.source import LATEST
from harness.store.load import is_run_folder
from harness.store.suite_files import FILE as RESULTS

LARGEST_SCRIPT_BYTES = 1 << 16
_WORD = re.compile(r"""[^\s=:,;&|()<>'"`*]+""")
_OF_THE_KERNEL = Path("/dev"), Path("/proc"), Path("/sys")


def git(folder: Path, *arguments: str) -> list[str]:
    """The lines that a git command prints. Empty if git is missing or the command fails."""
    command = ["git", "--no-optional-locks", "-C", str(folder), *arguments]
    try:
        output = subprocess.run(command, capture_output=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        return []
    return [*filter(None, os.fsdecode(output).split("\0" if "-z" in arguments else "\n"))]


def repository_of(folder: Path) -> Path | None:
    """The top of the git repository that a folder belongs to. An ignored folder belongs to none."""
    tops = git(folder, "rev-parse", "--show-toplevel")
    return Path(tops[0]) if tops and not git(folder, "check-ignore", ".") else None


def tracked(repository: Path) -> list[Path]:
    """The files that git tracks."""
    return [repository / name for name in git(repository, "ls-files", "-z", "--recurse-submodules")]


def project_files(folder: Path) -> Iterator[Path]:
    """The files of the repository around a folder, or else all but the hidden ones in it."""
    if repository := repository_of(folder):
        yield from tracked(repository)
        is_output = cache(_is_output)
        for name in git(repository, "ls-files", "-z", "--others", "--exclude-standard"):
            if not any(is_output(repository / parent) for parent in Path(name).parents[:-1]):
                yield repository / name
    else:
        yield from files_in(folder, hidden=False)


def files_in(folder: Path, *, hidden: bool = True) -> Iterator[Path]:
    """The files below a folder in a fixed order, without the results of runs."""
    for parent, folders, files in os.walk(folder):
        names = (name for name in sorted(folders) if hidden or not name.startswith("."))
        folders[:] = [name for name in names if not _is_output(Path(parent, name))]
        yield from (Path(parent, name) for name in sorted(files))


def _is_output(folder: Path) -> bool:
    """Whether the harness, git or Python has made a folder."""
    if folder.name in (".git", "__pycache__"):
        return True
    marks = folder / RESULTS, folder / "pyvenv.cfg"
    return any(map(os.path.exists, marks)) or is_run_folder(folder / LATEST)


def named_paths(spec: RunSpec) -> list[Path]:
    """The files, folders and programs that the options name, and the programs of their scripts."""
    options = spec.server_flags, spec.kubernetes, spec.workload, *spec.plugins
    options += tuple(getattr(spec, name) for name in COMMANDS)
    words = [file for path in split_paths(spec.compose) for file in with_override(path)]
    for option in options:
        # A path can have spaces, with or without quotes.
        words += [option.partition(":")[0], *re.findall(r"""["']([^"']+)["']""", option)]
        words += _WORD.findall(option)
    named = [path for word in dict.fromkeys(words) for path in _meanings(word, Path.cwd())]
    programs = [program for path in named for program in _programs_in(path)]
    return [*dict.fromkeys((*named, *programs))]


def _meanings(word: str, folder: Path) -> Iterator[Path]:
    """Yields the path in ``folder``, or else the program on the PATH, that a word names.

    A link stays a link, because a new version often only gets another target.
    """
    path = Path(os.path.normpath(folder / word))
    if os.path.exists(path) and not any(map(path.is_relative_to, _OF_THE_KERNEL)):  # noqa: PTH110
        # A word such as "." or "/tmp" names a place to work in.
        if not folder.is_relative_to(path):
            yield path
    elif "/" not in word and (program := shutil.which(word)):
        yield Path(program)


def _programs_in(script: Path) -> Iterator[Path]:
    """Yields the programs that a shell script names.

    A start script often runs a build that git ignores, or an installed server.
    """
    text = ""
    with suppress(OSError, UnicodeDecodeError):
        if script.is_file() and script.stat().st_size <= LARGEST_SCRIPT_BYTES:
            text = script.read_text("utf-8")
    is_shell = script.suffix == ".sh" or re.match(r"#!.*sh\b", text)
    if not is_shell:
        return
    for word in dict.fromkeys(_WORD.findall(text)):
        # A script names its own folder in many ways, such as $here/ and $(dirname $0)/.
        for name in (word, word.partition("/")[2]):
            paths = (*_meanings(name, script.parent), *_meanings(name, Path.cwd()))
            yield from (path for path in paths if path.is_file() and os.access(path, os.X_OK))
