"""Names the places between a server's file operations.

Names have no counters or ids, so they are the same in the next run.
"""

from __future__ import annotations

import re
from fnmatch import fnmatchcase
from functools import lru_cache

_NUMBERS = re.compile(
    r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{8,}|\b[a-f]*[0-9][0-9a-f]*\b|[0-9]+",
    re.IGNORECASE,
)
_RANDOM = re.compile(
    r"(?<=\btmp)(?:[^\W_]{6}|\w{8}|\.[^\W_]{10})\b"
    r"|(?<=[-_.])(?=[^\W_]+[A-Z])(?=[^\W_]*[a-z])[^\W_]{6}\b"
)
"""The temporary names of Rust, Python and mktemp(1), and most of those of mkstemp(3)."""


@lru_cache(maxsize=1024)
def pattern_of(path: str) -> str:
    """A path without its numbers, such as ``wal/*.log``. The data folder itself is ``.``."""
    return re.sub(r"\*(?:[-_.]?\*)+", "*", _NUMBERS.sub("*", _RANDOM.sub("*", path))) or "."


def point_name(operation: str, previous: str = "", activity: str = "") -> str:
    """The point before an operation: ``rename a.tmp, after sync a.tmp, during compact()``."""
    parts = operation, previous and f"after {previous}", activity and f"during {activity}"
    return ", ".join(filter(None, parts))


def has_template(operation: str, name: str) -> bool:
    """Whether an operation with its real path fits a name with a ``?`` for each random letter."""
    return "?" in name and fnmatchcase(operation, name)


def left_over(operation: str) -> str:
    """Names those operations with a name that a kill has left unsynced."""
    return f"{operation}, before a kill"


def sync_of_file(verb: str, file: str) -> str:
    """Names a sync that is added after one kind of change of a file. Users commit this name."""
    return f"sync {file} after {verb} {file}"


def sync_of_folder(folder: str) -> str:
    """Names a sync that is added after each change of a folder's entries. Users commit it too."""
    return f"sync the folder {folder}"
