"""Stores the set-up of a run, and what its repetitions showed."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import suppress
from mmap import ACCESS_READ, mmap
from pathlib import Path

from harness.core.results.finding_files import file_of
from harness.core.results.setup import Repeats, Setup
from harness.core.util.files import replace_file
from harness.privacy.private_files import raw_files
from harness.store.codec import to_json
from harness.store.layout import PLAN, REPEATS, SETUP, VERDICT


def save(folder: Path, content: Setup | Repeats) -> None:
    """Writes setup.json or repeats.json. Each further finding has its own file of repeats."""
    name = SETUP if isinstance(content, Setup) else REPEATS
    finding = content.finding if isinstance(content, Repeats) else ""
    replace_file(folder / file_of(name, finding), to_json(content, format=name, indent=True))


def find_echoes(folder: Path, secrets: Collection[str]) -> Iterator[tuple[str, int, int]]:
    """Yields the file, the offset and the length of the first place of each secret in a run."""
    not_found = {text.encode(errors="replace") for text in secrets}
    for name, path in _recorded(folder).items():
        # An empty file cannot be mapped.
        with (
            suppress(OSError, ValueError),
            path.open("rb") as file,
            mmap(file.fileno(), 0, access=ACCESS_READ) as content,
        ):
            for secret in sorted(not_found):
                if (offset := content.find(secret)) >= 0:
                    not_found.remove(secret)
                    yield name, offset, len(secret)


def read_echoes(folder: Path, setup: Setup) -> Iterator[str]:
    """Yields the secrets, from the places at which :func:`find_echoes` has found them."""
    files = _recorded(folder) if setup.echoes else {}
    for name, offset, length in setup.echoes:
        with suppress(OSError, KeyError), files[name].open("rb") as file:
            file.seek(offset)
            if secret := file.read(length):
                yield secret.decode(errors="replace")


def _recorded(folder: Path) -> dict[str, Path]:
    """The files of a run by name. The plan is the last one, because ``shrink`` rewrites it."""
    paths = sorted(raw_files(folder), key=lambda path: path.name == PLAN)
    return {str(path.relative_to(folder)): path for path in paths if path.name != VERDICT}
