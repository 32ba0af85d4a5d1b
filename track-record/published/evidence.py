"""Reads what a suite has found, and compares it with the evidence of a bug."""

from __future__ import annotations

import re
import sqlite3
from collections import Counter
from collections.abc import Iterable
from contextlib import closing
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path

from harness.core.results.crash_findings import CRASH_FILE
from harness.reports.words import spec_command
from harness.store.failures import RUNS, spec_of
from published.catalogue import Bug

FILES = {
    "verdict": "verdict.json",
    "faults": "faults.jsonl",
    "history": "history.jsonl",
    "logs": "nodes/*/log.txt",
}
"""The files of a run for each key of the evidence. The key ``command`` needs no file."""


@dataclass(frozen=True)
class Violation:
    """A run that ended with a violation, ``after_s`` seconds after its suite began."""

    folder: Path
    command: str
    after_s: float

    def shows(self, bug: Bug) -> bool:
        if bug.crash and (file := self.folder / CRASH_FILE).exists():
            return bool(re.search(bug.crash, file.read_text()))
        return bool(bug.evidence) and all(_matches(self, *it) for it in bug.evidence.items())


@cache
def _matches(run: Violation, key: str, pattern: str) -> bool:
    if key == "command":
        return bool(re.search(pattern, run.command))
    texts = (it.read_text(errors="replace") for it in run.folder.glob(FILES[key]))
    return any(re.search(pattern, it) for it in texts)


def violations(out: Path) -> list[Violation]:
    """The violations of the suite in a folder so far, in order of time.

    Each finding of a search of crash states is one.
    """
    if not any(out.glob("*/*/verdict.json")):
        return []
    query = (
        f"select folder, spec, r.seed, 86400 * (julianday(at) - julianday(began)) {RUNS} "
        "join suites s on s.number = suite where word = 'invalid' order by at"
    )
    with closing(sqlite3.connect(out / "results.sqlite")) as db:
        return [
            Violation(path, spec_command(replace(spec_of(spec), seed=seed, config="")), after_s)
            for folder, spec, seed, after_s in db.execute(query)
            for path in (out / folder, *sorted((out / folder).glob("findings/*")))
        ]


def endings(out: Path) -> Counter[str]:
    """How many runs of the suite in a folder have each outcome, such as ``valid``."""
    if not (out / "results.sqlite").exists():
        return Counter()
    with closing(sqlite3.connect(out / "results.sqlite")) as db:
        return Counter(word for (word,) in db.execute("select word from runs"))


def unexplained(runs: Iterable[Violation], known: Iterable[Bug]) -> list[Violation]:
    """The runs that show none of these bugs. Each is another bug or a false alarm."""
    known = [*known]
    return [run for run in runs if not any(map(run.shows, known))]
