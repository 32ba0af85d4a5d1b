"""Finds the line in a log in which an SDK says that it cannot write its reports."""

from __future__ import annotations

import mmap
import re
from contextlib import suppress
from pathlib import Path

from harness.core.server_assertions import ASSERTIONS_FILE

_COMPLAINT = re.compile(r"\[\* antithesis-sdk-\w+ \*\].*|Unable to write to '.*")
"""How the SDKs for C++ and Go, and the one for Rust, say that they cannot use their file."""
_LINE_BYTES = 1000


def complaint_in(log: Path) -> str:
    """The first line in which an SDK says that it cannot use its file. Empty if there is none."""
    with (
        suppress(OSError, ValueError),  # An empty file cannot be mapped.
        log.open("rb") as file,
        mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as text,
    ):
        at = -1
        while (at := text.find(ASSERTIONS_FILE.encode(), at + 1)) >= 0:
            before = text[max(0, at - _LINE_BYTES) : at].rpartition(b"\n")[2]
            after = text[at : at + _LINE_BYTES].partition(b"\n")[0]
            if match := _COMPLAINT.search(before.decode(errors="replace")):
                # The folder is long, and would push the reason out of a quote.
                return re.sub(r"/\S*$", "", match[0]) + after.decode(errors="replace")
    return ""
