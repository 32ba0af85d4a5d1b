"""Finds the files on which a system's behaviour depends, so that a change can be noticed.

These are the programs and files that its commands name, and all code that these name or import.
Unlike the files of a bug report, they include binaries. A file that is only mentioned counts if it
is code or configuration, because scripts also mention their logs and their data.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
from collections import deque
from collections.abc import Collection, Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path

from harness.histories.source import LATEST
from harness.runs.plan.user_files import CODE, CONFIGURATION
from harness.runs.setup.python_imports import PythonImports
from harness.store.suite_files import FILE as RESULTS

MOST_IN_FOLDER = 20_000
LARGEST_TEXT_BYTES = 1 << 20

_OF_BUILDS = re.compile(
    r".*\.(h|hpp|zig|scala|swift|erl|hs|ml|mod|lock|class|jar|wasm|node|so(\.\d+)*)|Makefile"
)
_MAY_BE_OUTPUT = (".json", ".xml")
"""In a folder, such a file may be the result of the last suite."""
_WORD = re.compile(r"[\w./@+-]+")
_QUOTED_WORD = re.compile(r"""["']([\w./-]+)["']""")
_MODULE = re.compile(r"(?<!\S)-m\s+([A-Za-z_][\w.]*)")
_SEARCH_PATH = re.compile(
    r"""(?:-cp|-classpath|--class-path|(?:CLASS|NODE_|LD_LIBRARY_)PATH)[=\s]+["']?([^\s"']+)"""
)


class CodeFiles:
    """Collects files. Those in ``ignored``, and below its folders, are left out.

    Attributes:
        found: their absolute paths.
    """

    def __init__(self, ignored: Collection[Path] = ()) -> None:
        self.found: set[Path] = set()
        self._ignored = {*map(_absolute, ignored)}
        self._walked: set[Path] = set()
        self._imports = PythonImports()

    def add_command(self, command: str) -> None:
        """Adds what a command runs or names."""
        paths = self._mentioned(command, Path.cwd(), is_shell=True)
        with suppress(ValueError):  # The option is a path with a quote.
            for word in shlex.split(command):
                paths += map(Path, filter(os.path.isfile, (word, word.rpartition("=")[2])))
        for path in paths:
            self.add(path)

    def add(self, path: Path) -> None:
        """Adds a file with all that it uses, or the code in a folder."""
        waiting = deque([path])
        while waiting:
            path = _absolute(waiting.popleft())
            if path in self.found or path in self._walked or self._is_ignored(path):
                continue
            if os.path.isdir(path):  # noqa: PTH112 (it may be too long)
                self._walked.add(path)
                self.found.update(filter(_is_code_in_folder, self._files_in(path)))
            elif os.path.isfile(path):  # noqa: PTH113
                self.found.add(path)
                waiting += self._used_by(path.resolve())

    def _is_ignored(self, path: Path) -> bool:
        return not self._ignored.isdisjoint((path, *path.parents))

    def _files_in(self, folder: Path) -> Iterator[Path]:
        def walk() -> Iterator[Path]:
            for parent, folders, files in os.walk(folder):
                has_runs = RESULTS in files or Path(parent, LATEST).is_symlink()
                folders[:] = sorted(name for name in folders if not (has_runs or name[0] == "."))
                yield from (Path(parent, name) for name in sorted(files))

        return (path for path in islice(walk(), MOST_IN_FOLDER) if not self._is_ignored(path))

    def _used_by(self, file: Path) -> list[Path]:
        text = _text_of(file)
        first_line = text.partition("\n")[0] if text.startswith("#!") else ""
        is_python = file.suffix == ".py" or "python" in first_line
        is_shell = file.suffix in (".sh", ".bash") or re.search(r"\b\w*sh\b", first_line)
        # The scripts of the distribution would lead to most of its programs.
        is_own = shutil.which(file.name) != str(file)
        without_comments = re.sub(r"(?m)^[ \t]*#.*", "", text)
        used = [*self._mentioned(without_comments, file.parent, is_shell=bool(is_shell and is_own))]
        # Many languages import a file without its ending.
        for word in _QUOTED_WORD.findall(text) if CODE.fullmatch(file.suffix) else ():
            names = f"{word}{file.suffix}", f"{word}/index{file.suffix}"
            used += filter(_is_code, (file.parent / name for name in names))
        return [*used, *self._imports.imported_by(file, text)] if is_python else used

    def _mentioned(self, text: str, folder: Path, *, is_shell: bool) -> list[Path]:
        found = []
        words = dict.fromkeys(_WORD.findall(text))
        # A script names its own folder in many ways, such as $here/ and $(dirname $0)/.
        for name in words | dict.fromkeys(word.partition("/")[2] for word in words):
            if _is_code(path := folder / name):
                found.append(path)
            elif os.path.isdir(path):  # noqa: PTH112 (it may be too long)
                self._imports.add_root(_absolute(path))
        for word in words if is_shell else ():
            if "/" not in word and (program := shutil.which(word)):
                found.append(Path(program))
        for module in _MODULE.findall(text):
            found += self._imports.module_files(f"{module}.__main__", folder)
        for paths in _SEARCH_PATH.findall(text):
            found += (folder / path.removesuffix("*") for path in paths.split(":") if path)
        return found


def _absolute(path: Path) -> Path:
    """Keeps links, because a new version often only gets another target."""
    return Path(os.path.normpath(path.absolute()))


def _is_code(path: Path) -> bool:
    if not os.path.isfile(path):  # noqa: PTH113 (it may be too long)
        return False
    is_source = CODE.fullmatch(path.suffix) or CONFIGURATION.fullmatch(path.name)
    return bool(is_source or _OF_BUILDS.fullmatch(path.name) or os.access(path, os.X_OK))


def _is_code_in_folder(path: Path) -> bool:
    return path.suffix not in _MAY_BE_OUTPUT and _is_code(path)


def _text_of(file: Path) -> str:
    """Empty for binary data, and for a file that is too large or cannot be read."""
    with suppress(OSError):
        if file.stat().st_size <= LARGEST_TEXT_BYTES and b"\0" not in (raw := file.read_bytes()):
            return raw.decode(errors="replace")
    return ""
