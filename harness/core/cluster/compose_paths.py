"""The paths in a value of ``--compose``. If the option is repeated, each line has one path."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

_STEMS = ("compose", "docker-compose")
_SUFFIXES = (".yml", ".yaml")


def join_paths(paths: Iterable[str]) -> str:
    """The value for these files."""
    return "\n".join(paths)


def split_paths(option: str) -> tuple[str, ...]:
    """The files that the user has named."""
    return tuple(filter(None, option.split("\n")))


def first_path(option: str) -> Path:
    """The first file. Its folder is that of the project."""
    return Path(option.partition("\n")[0])


def with_override(path: str) -> tuple[str, ...]:
    """A file, and the one that ``docker compose up`` would merge into it, if there is one."""
    file = Path(path)
    if file.stem not in _STEMS or file.suffix not in _SUFFIXES:
        return (path,)
    for stem in (file.stem, *_STEMS):
        for suffix in _SUFFIXES:
            override = file.with_name(f"{stem}.override{suffix}")
            if override.is_file():
                return path, str(override)
    return (path,)
