"""What a guest can learn about the host's files.

A question is a kind and a path, such as ``content /usr/bin/etcd``. The answers are all inputs of a
run. They have no times, owners or inode numbers, so equal files give equal runs on any host.

The same seed gives the same run only with the same files. Even adding a file to a folder that the
server lists can change the run.
"""

from __future__ import annotations

import marshal
import os
import stat
import sys
import warnings
from collections.abc import Iterator, Mapping
from importlib.util import MAGIC_NUMBER
from pathlib import Path
from types import CodeType
from typing import Any

from harness.optional.vm import cache

ENTRY = "entry"
"""Is answered with the mode in octal, the size, and the target of a link."""
LISTING = "listing"
"""Is answered with names between slashes. Before each is its type, as one hex digit."""
CONTENT = "content"
"""Is answered with the digest of a file in the cache."""
MODIFIED = 1_000_000_000
"""The time of every file, in seconds since 1970."""

OF_THE_GUEST = ("/proc", "/sys", "/dev", "/run")
_COMPILED = "__pycache__"


def look(question: str) -> str:
    """Today's answer. It is empty if there is no such file, or if this user cannot read it."""
    kind, _, name = question.partition(" ")
    path = Path(name)
    try:
        if kind == ENTRY:
            return _entry(path)
        return _listing(path) if kind == LISTING else cache.keep(_content(path))
    except (FileNotFoundError, PermissionError, NotADirectoryError, IsADirectoryError):
        return ""


def changed(inputs: Mapping[str, str]) -> list[str]:
    """The paths for which an answer is different today."""
    found = (question for question, answer in inputs.items() if look(question) != answer)
    return [*dict.fromkeys(map(path_in, sorted(found)))]


def path_in(question: str) -> str:
    """The file that a question is about. A compiled Python file stands for its source."""
    path = Path(question.partition(" ")[2])
    return str(_source(path) if path.parent.name == _COMPILED else path)


def cached(inputs: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """The questions whose answers are in the cache, each with its digest."""
    return (
        (question, answer)
        for question, answer in inputs.items()
        if answer and question.startswith(CONTENT)
    )


def _entry(path: Path) -> str:
    """Returns the answer to :data:`ENTRY`. It is empty unless the guest can see such a file.

    Every folder seems to have a ``__pycache__``, whose files :func:`_content` provides.
    """
    if path.parent.name == _COMPILED:
        return f"100644 {len(_content(path))} "
    if path.name == _COMPILED:
        return "40755 0 "
    if str(path) in OF_THE_GUEST or not os.path.lexists(path):
        return ""
    found = path.lstat()
    mode = found.st_mode
    if stat.S_ISDIR(mode):
        return f"{mode | 0o555:o} 0 "
    if stat.S_ISLNK(mode):
        return f"{mode:o} {found.st_size} {os.readlink(path)}"  # noqa: PTH115  # Path would tidy it.
    return f"{mode:o} {found.st_size} " if stat.S_ISREG(mode) else ""


def _listing(folder: Path) -> str:
    """Returns the answer to :data:`LISTING`, without compiled files and folders of runs."""
    found = "4./4.."  # The type 4 is a folder.
    if folder.name == _COMPILED:
        return found
    for path in sorted(folder.iterdir()):
        # Otherwise a run would change the inputs of the next one.
        is_output = path.name == _COMPILED or os.path.lexists(path / "latest/plan.json")
        if not is_output and (entry := _entry(path)):
            mode = int(entry.split()[0], 8)
            file_type = mode >> 12
            found += f"/{file_type:x}{path.name}"
    return found


def _content(path: Path) -> bytes:
    """Returns a file as the guest sees it. A ``.pyc`` of this Python comes from its source."""
    if path.parent.name != _COMPILED:
        return path.read_bytes()
    source = _source(path)
    if path.name == f"{source.stem}.{sys.implementation.cache_tag}.pyc":
        return compiled(source)
    # The file of another Python stays valid only if it names the time that its source has here.
    content = path.read_bytes()
    magic = content[:4]
    stamp = content[4:12]
    rest = content[12:]
    is_current = stamp == _stamp(int(source.stat().st_mtime))
    return magic + _stamp(MODIFIED) + rest if is_current else content


def _source(compiled: Path) -> Path:
    return compiled.parent.with_name(f"{compiled.name.partition('.')[0]}.py")


def _stamp(seconds: int) -> bytes:
    """Returns the flags and the time of the source, as in the header of a ``.pyc`` file."""
    return bytes(4) + (seconds % 2**32).to_bytes(4, "little")


def compiled(source: Path) -> bytes:
    """The ``.pyc`` file of a module. The guest would need a minute to compile the harness."""
    text = source.read_bytes()
    path = cache.folder("compiled") / cache.digest_of(os.fsencode(f"{sys.version}{source}") + text)
    if not path.exists():
        try:
            with warnings.catch_warnings(action="ignore"):
                code = compile(text, source, "exec", dont_inherit=True, optimize=0)
        except (SyntaxError, ValueError):
            return b""  # The guest reports the error.
        head = MAGIC_NUMBER + _stamp(MODIFIED) + len(text).to_bytes(4, "little")
        cache.write(path, head + _marshalled(code))
    return path.read_bytes()


def _marshalled(code: CodeType) -> bytes:
    """The same bytes in every process, although formats after 2 depend on reference counts."""
    if sys.version_info < (3, 14):
        return marshal.dumps(code, 2)
    # Constant slices need format 5. A loaded copy shares only interned and immortal objects with
    # this process, and these are always written in the same way.
    return marshal.dumps(marshal.loads(marshal.dumps(_interned(code))))


def _interned(constant: Any) -> Any:
    """Interns all strings. The compiler interns some only if this process already has them."""
    match constant:
        case CodeType():
            return constant.replace(co_consts=_interned(constant.co_consts))
        case tuple() | frozenset():
            return type(constant)(map(_interned, constant))
    return sys.intern(constant) if isinstance(constant, str) else constant
