"""Decides from the folders of suites which published bugs count as found."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.core.verdict import ExitCode
from measurement import FOUND, MISSED, Case, without_a_find
from published.catalogue import Bug, Version
from published.evidence import Violation, unexplained, violations
from published.suite import RESULT

PASSES = "passes"
OTHERS = "has other known bugs"
UNLISTED = "has violations that we did not identify"


@dataclass(frozen=True)
class Judge:
    """The known bugs, and the folder with the suites of one seed."""

    bugs: Sequence[Bug]
    out: Path

    def _result(self, version: Version) -> dict[str, Any]:
        path = self.out / version.name / RESULT
        return json.loads(path.read_text()) if path.exists() else {}

    def exit_code(self, version: Version) -> int | None:
        return self._result(version).get("exit_code")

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
            return "shows the bug too"
        if self.unexplained(bug.fixed):
            return UNLISTED
        words: dict[int, str] = {ExitCode.VALID: PASSES, ExitCode.VIOLATION: OTHERS}
        return words.get(result["exit_code"], f"ends with exit code {result['exit_code']}")

    def counts(self, bug: Bug) -> bool:
        is_controlled = not bug.fixed or self.control(bug) in (PASSES, OTHERS, UNLISTED)
        return self.found_s(bug) is not None and is_controlled

    def case(self, bug: Bug, seed: int) -> Case:
        found_s = self.found_s(bug)
        if found_s is None:
            return Case(bug.title, without_a_find(self.exit_code(bug.affected)), seed=seed)
        remark = f"The fixed version {bug.fixed.number} {self.control(bug)}." if bug.fixed else ""
        if not self.counts(bug):
            return Case(bug.title, MISSED, seed=seed, remark=f"A match does not count. {remark}")
        return Case(bug.title, FOUND, seed=seed, seconds=round(found_s), remark=remark)
