"""The reasons why reports of assertions may be missing, and their words."""

from __future__ import annotations

import mmap
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from enum import Enum
from pathlib import Path

from harness.core.server_assertions import ASSERTIONS_FILE, VARIABLE
from harness.core.verdict import REMARK, UNJUDGED

_COMPLAINT = re.compile(r"\[\* antithesis-sdk-\w+ \*\].*|Unable to write to '.*")
"""How the SDKs for C++ and Go, and the one for Rust, say that they cannot use their file."""
_LINE_BYTES = 1000


class Gap(Enum):
    """Each value is a clause about some ``{nodes}``."""

    SKIPPED = (
        f"{{nodes}} wrote too much to {VARIABLE}, so a part was not checked. Send fewer events"
    )
    OVERWRITTEN = (
        f"several processes of {{nodes}} wrote over each other in {VARIABLE}. Use an SDK that "
        "appends, or unset the variable for all processes except one"
    )
    UNREADABLE = (
        f"{{nodes}} wrote a line to {VARIABLE} that is no valid report, or too long. Use smaller "
        "and simpler details, and let only one process write"
    )
    BUFFERED = (
        "the SDK of {nodes} had not flushed its buffer when the server ended. Use an SDK without "
        "a buffer, such as that for C++ after version 0.4.5"
    )
    TOO_MANY = "too many different assertions failed on {nodes}. Use messages that do not change"
    EMPTIED = f"a new process of {{nodes}} emptied {VARIABLE}, perhaps before all of it was read"
    CUT = "a server of {nodes} ended while it wrote a report"


_BRIEF = (Gap.EMPTIED, Gap.CUT)
"""These lose at most the last moment of a process, as any kill can. So a run may still pass."""


def figures_of(gaps: Mapping[Gap, Sequence[str]], complaints: Mapping[str, str]) -> dict[str, str]:
    """The figures of a check for the nodes of each gap, and for the SDKs' errors by node."""
    clauses = {gap: gap.value.format(nodes=", ".join(gaps[gap])) for gap in Gap if gap in gaps}
    lasting = [f"{node} logged “{line}”" for node, line in complaints.items()]
    lasting += (clause for gap, clause in clauses.items() if gap not in _BRIEF)
    if lasting:
        return {UNJUDGED: f"reports of assertions may be missing, because {lasting[0]}"}
    if clauses:
        because = ", and ".join(clauses.values())
        return {REMARK: f"Reports of assertions may be missing, because {because}."}
    return {}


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
