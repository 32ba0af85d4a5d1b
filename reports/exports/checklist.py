"""The checklist of a suite in words, for all its views."""

from __future__ import annotations

from collections import Counter
from dataclasses import asdict, dataclass

from harness.core import checklist as rows
from harness.core.modes import COPY_PROOF, mode_of
from harness.core.promises import OFF, setting
from harness.reports.words import budget_words, clean, count, counted
from harness.suite_results.campaign import Suite
from harness.suite_results.checklist import WITH_OVERWRITES

MOST_ALARMS = 10


@dataclass(frozen=True, slots=True)
class Line:
    """A row with its counts."""

    id: str
    situation: str
    count: int
    with_overwrites: int | None = None
    needed: bool = False

    @property
    def is_lacking(self) -> bool:
        return self.needed and not self.count

    @property
    def mark(self) -> str:
        return "✓" if self.count else "▲" if self.is_lacking else "–"

    @property
    def words(self) -> str:
        return f"{self.situation} (needed to pass)" if self.needed else self.situation


def lines(suite: Suite) -> list[Line]:
    """Lists the rows that were allowed or reached, the needed ones first.

    The assertions of the servers follow, the rarest one first.
    """
    checklist = suite.checklist
    counts = Counter(checklist.counts)
    needed = checklist.needed
    situations = [
        Line(
            id=name,
            situation=row.words,
            count=counts[name],
            with_overwrites=counts[name + WITH_OVERWRITES],
            needed=name in needed,
        )
        for name, row in rows.ROWS.items()
        if name in checklist.allowed or counts[name]
    ]
    assertions = (
        Line(clean(f"assertion: {name}"), clean(f"The server's assertion “{name}”"), number)
        for name, number in sorted(checklist.assertions.items(), key=lambda pair: pair[::-1])
    )
    return [*sorted(situations, key=lambda line: not line.needed), *assertions]


def copies_words(suite: Suite) -> str:
    """A sentence about the copies of the writes. Empty if the suite has no reason to count them."""
    counts = Counter(suite.checklist.counts)
    writes = counted(counts[rows.COUNTED_WRITES], "counted write")
    if short := counts[rows.SHORT_WRITES]:
        survived = (
            " A power loss at such a write lost nothing." if counts[rows.SURVIVED_SHORT] else ""
        )
        return (
            f"For {count(short)} of {writes}, no synced copy was seen on a majority before the "
            f"acknowledgement.{survived}"
        )
    if counts[rows.COUNTED_WRITES]:
        return (
            f"Each of {writes} was synced on a majority before its acknowledgement. The count sees "
            "values, but not the records that commit them."
        )
    if counts[rows.UNSEEN_COPIES]:
        return (
            "The copies of the writes could not be seen on the disks. "
            "Compression or an unusual encoding can hide them."
        )
    return (
        "No run has counted the copies of writes on the disks." if suite.checklist.allowed else ""
    )


def repair_words(suite: Suite) -> str:
    """A sentence about the servers that started only after a repair. Empty if there were none."""
    if not (repairs := suite.checklist.counts.get(rows.REPAIRED_STARTS)):
        return ""
    starts = counted(repairs, "failed start")
    return f"The harness repaired {starts} with an accepted reason, and continued."


def alarm_words(suite: Suite) -> list[str]:
    """Sentences about the most frequent reports of race detectors and sanitizers."""
    alarms = Counter(suite.checklist.alarms).most_common(MOST_ALARMS)
    return [clean(f"The servers logged {words} ({counted(n, 'time')}).") for words, n in alarms]


def left_out(suite: Suite) -> str:
    """What a suite of a cluster leaves out, if it does not follow the checklist."""
    specs = [made.spec for made in suite.combinations if len(made.spec.node_names) >= 3]
    modes = [mode_of(spec) for spec in specs if not spec.services]
    if suite.checklist.allowed or not modes:
        return ""
    missing = []
    if not any(mode.chooses_steps for mode in modes):
        missing.append("the walk, which interrupts elections, catch-ups and restarts")
    if COPY_PROOF not in modes and not all(spec.runtime == "sim" for spec in specs):
        missing.append("crash:copies, which cuts the power just after a write")
    words = "This suite can pass without the checklist."
    if missing:
        words += f" It leaves out {', and '.join(missing)}."
    if suite.covered:
        return words
    return f"{words} For the checklist, leave out lists, --test-count and --nemesis."


def shortfall(suite: Suite) -> str:
    """Why the checklist keeps a suite from passing, after "because". Empty if it does not."""
    checklist = suite.checklist
    if checklist.lacking:
        names = ", ".join(f"“{rows.ROWS[row].words}”" for row in checklist.lacking)
        words = f"no conclusive run has reached {names}"
        if checklist.lacks_files:
            words += (
                ". The data folders were unused, so the nodes were only killed. Let the servers "
                f"keep their files there, or write {setting('copies', OFF)} under [run] in "
                "harness.toml"
            )
        return words
    return ""


def budget_advice(suite: Suite) -> str:
    """A sentence with the budget for the needed rows. Empty if time is not known to help."""
    checklist = suite.checklist
    if checklist.lacks_files or not (checklist.lacking and checklist.needed_budget_s):
        return ""
    return f"The budget was too short. Raise --budget to {budget_words(checklist.needed_budget_s)}"


def to_data(suite: Suite) -> dict[str, object]:
    """The checklist for ``--json``."""
    checklist = suite.checklist
    return {
        "rows": [*map(asdict, lines(suite))],
        "lacking": checklist.lacking,
        "needed_budget_s": round(checklist.needed_budget_s) if budget_advice(suite) else None,
        "copies": {
            "counted": checklist.counts.get(rows.COUNTED_WRITES, 0),
            "without_majority": checklist.counts.get(rows.SHORT_WRITES, 0),
            "runs_unseen": checklist.counts.get(rows.UNSEEN_COPIES, 0),
        },
        "alarms": dict(checklist.alarms),
        "left_out": left_out(suite) or None,
    }
