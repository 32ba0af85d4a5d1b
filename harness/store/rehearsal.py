"""The calls that a single client made before and after an application's load, key by key."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.core.operations import Operation
from harness.core.util.files import replace_file
from harness.store.codec import parse, to_json
from harness.store.layout import REHEARSAL


@dataclass(frozen=True, slots=True)
class _Stored:
    keys: Sequence[Sequence[Operation]]


def save_rehearsal(folder: Path, keys: Sequence[Sequence[Operation]]) -> None:
    """Stores the calls, if there are any."""
    if keys:
        replace_file(folder / REHEARSAL, to_json(_Stored(keys), format=REHEARSAL))


def load_rehearsal(folder: Path) -> Sequence[Sequence[Operation]]:
    """The stored calls. Raises FormatError if the file is damaged."""
    path = folder / REHEARSAL
    if not path.is_file():
        return ()
    return parse(path.read_bytes(), _Stored, str(path), format=REHEARSAL).keys
