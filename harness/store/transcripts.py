"""Writes and reads statements.jsonl, which has a line for each transaction of the SQL client."""

from __future__ import annotations

import re
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import msgspec

from harness.core.errors import FormatError
from harness.core.transcripts import Transcript
from harness.store.codec import parse

STATEMENTS = "statements.jsonl"
_INDEX = re.compile(rb'\{"of":(\d{1,18}),')


@dataclass(slots=True)
class _Line:
    of: int
    transcript: Transcript


def transcript_line(of: int, transcript: Transcript) -> bytes:
    """The line for the operation with the index ``of``."""
    return msgspec.json.encode(_Line(of, transcript)) + b"\n"


def load_transcripts(folder: Path, indexes: Collection[int]) -> dict[int, Transcript]:
    """The transcripts of some operations of a run, as far as their lines can be read."""
    path = folder / STATEMENTS
    found = {}
    with suppress(FileNotFoundError), path.open("rb") as file:
        for raw in file:
            start = _INDEX.match(raw)
            if not start:
                continue
            index = int(start[1])
            if index in indexes:
                with suppress(FormatError):
                    found[index] = parse(raw, _Line, "", format=STATEMENTS).transcript
                if len(found) == len(indexes):
                    break
    return found
