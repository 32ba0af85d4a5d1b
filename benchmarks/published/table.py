"""Decides which bugs count, and writes the tables of ``docs/track-record.md``."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from operator import attrgetter
from pathlib import Path

from benchmarks.published.catalogue import Bug, Version
from benchmarks.published.evidence import Violation, unexplained, violations
from benchmarks.published.suite import RESULT
from harness.core.verdict import ExitCode

PASSES, OTHERS, UNLISTED = "passes", "has other bugs", "has unlisted violations"


@dataclass(frozen=True)
class Table:
    """The bugs, and the folder with the results of their suites."""

    bugs: Sequence[Bug]
    out: Path

    def _result(self, version: Version) -> dict[str, float]:
        path = self.out / version.name / RESULT
        return json.loads(path.read_text()) if path.exists() else {}

    def found_s(self, bug: Bug) -> float | None:
        """When the suite found the bug. None if it did not within its budget."""
        budget_s = self._result(bug.affected).get("budget_s", 0)
        runs = violations(self.out / bug.affected.name)
        return next((it.after_s for it in runs if it.shows(bug) and it.after_s <= budget_s), None)

    def unexplained(self, version: Version) -> list[Violation]:
        known = (it for it in self.bugs if it.is_in(version))
        return unexplained(violations(self.out / version.name), known)

    def control(self, bug: Bug) -> str:
        """How the suite of the fixed version ended."""
        assert bug.fixed
        result, runs = self._result(bug.fixed), violations(self.out / bug.fixed.name)
        if not result or result["budget_s"] < self._result(bug.affected).get("budget_s", 0):
            return "was not run"
        if any(it.shows(bug) for it in runs):
            return "**fails**"
        if self.unexplained(bug.fixed):
            return UNLISTED
        words: dict[float, str] = {ExitCode.VALID: PASSES, ExitCode.VIOLATION: OTHERS}
        return words.get(result["exit_code"], f"ends with exit code {result['exit_code']}")

    def counts(self, bug: Bug) -> bool:
        is_controlled = not bug.fixed or self.control(bug) in (PASSES, OTHERS, UNLISTED)
        return self.found_s(bug) is not None and is_controlled

    def lines(self) -> Iterator[str]:
        published = [it for it in self.bugs if not (it.documented or it.confirmed_by)]
        found = [*filter(self.counts, published)]
        systems = len({it.system for it in found})
        yield f"The suite found **{len(found)} of {len(published)}** bugs, in {systems} systems."
        controls = Counter(self.control(bug) for bug in found if bug.fixed)
        endings = ", ".join(f"{words} for {count}" for words, count in controls.most_common())
        yield f"The fixed version {endings}. No other fix was tested." if controls else ""
        missed = [it for it in published if it not in found]
        usual: dict[str, Callable[[Bug], str]] = {
            "harm": attrgetter("harm"),
            "seconds": self._after,
        }
        for title, some, columns in (
            ("Found", found, {**usual, "fixed version": self._fixed}),
            ("Missed", missed, {"probably needs": self._needs}),
            ("No report found", [it for it in self.bugs if it.confirmed_by], usual),
        ):
            if not some:
                continue
            yield f"\n### {title}\n\n| bug | {' | '.join(columns)} |"
            yield "|---" * (1 + len(columns)) + "|"
            for bug in some:
                link = bug.url or f"../benchmarks/published/{bug.confirmed_by}"
                name = f"{bug.system} {bug.affected.number}, [{bug.name}]({link})"
                yield f"| {name} | {' | '.join(it(bug) for it in columns.values())} |"

    def _after(self, bug: Bug) -> str:
        if (found_s := self.found_s(bug)) is not None:
            return f"{found_s:.0f}"
        return "missed" if self._result(bug.affected) else "not run"

    def _fixed(self, bug: Bug) -> str:
        return f"{bug.fixed.number} {self.control(bug)}" if bug.fixed else "–"

    def _needs(self, bug: Bug) -> str:
        if self.found_s(bug) is not None:
            return f"It was found, but {self._fixed(bug)} too"
        return bug.needs.removesuffix(".") if self._result(bug.affected) else "A run"
