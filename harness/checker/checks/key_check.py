"""The base of the checks that know a few functions, and judge each key without a search."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from typing import TypeAlias

from harness.checker.anomalies.results import Uncheckable
from harness.checker.search.limits import Budget
from harness.columns.selections import by_key
from harness.core.errors import UsageError
from harness.core.operations import History, Operation
from harness.core.protocols import Evidence, Limits
from harness.core.values import Value
from harness.core.verdict import CheckResult, Verdict

Keys: TypeAlias = Mapping[Value, Sequence[Operation]]
"""The operations of each key, in the order of the keys' first calls."""


class KeyCheck(ABC):
    """A check of histories that call only ``functions``."""

    name: str
    functions: frozenset[str]

    @abstractmethod
    def judge(self, keys: Keys, history: History, budget: Budget, /) -> CheckResult:
        """The result for a history. If this raises :class:`Uncheckable`, the verdict is unknown."""

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Runs the check.

        Raises:
            UsageError: another function was called. It cannot be ignored, because it may have
                changed the object, and correct reads would look wrong.
        """
        for f, index in evidence.history.called().items():
            if f not in self.functions:
                known = ", ".join(sorted(self.functions))
                raise UsageError(f"event {index} is a {f!r}; this check has only: {known}")
        try:
            return self.judge(by_key(evidence.history.operations), evidence.history, Budget(limits))
        except Uncheckable as error:
            return CheckResult(self.name, Verdict.UNKNOWN, str(error))
