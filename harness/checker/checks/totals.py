"""Jepsen's bank: each read returns all balances, and transfers never change their total.

The history has neither the initial balances nor the option that allows negative ones. So only the
totals are compared.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal, InvalidOperation
from typing import cast

from harness.checker.anomalies.losses import successful
from harness.checker.anomalies.results import anomaly, counted, in_key, result_of
from harness.checker.search.limits import Budget
from harness.checker.transactions.levels import Level, levels_for
from harness.columns.selections import by_key, of_form
from harness.core import findings
from harness.core.errors import UsageError
from harness.core.isolation import REPEATABLE_READ, SNAPSHOT_ISOLATION
from harness.core.operations import Operation
from harness.core.protocols import Evidence, Limits
from harness.core.values import Record, Value, show
from harness.core.verdict import LINEARIZABLE, Anomaly, CheckResult

_DIGITS = 6
"""Later digits after the point are errors of floating-point numbers."""


@dataclass(frozen=True, slots=True)
class TotalCheck:
    """Finds reads of a bank with different totals."""

    promise: str
    name: str = "bank"

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:
        """Runs the check.

        Raises:
            UsageError: the promise allows any total, or this is not a history of such a bank.
        """
        if not _keeps_totals(self.promise):
            words = f"the totals of a bank cannot show a violation of {self.promise}"
            raise UsageError(f"{words}. Pass --promise {SNAPSHOT_ISOLATION} or a stronger level.")
        for f, index in evidence.history.called().items():
            if f not in ("read", "transfer"):
                raise UsageError(f"event {index} is a {f!r}, but a bank has only read and transfer")
        done = successful(evidence.history.operations)
        reads = of_form(done, lambda it: it.call.f == "read")
        banks = [_Reads(it) for it in by_key(reads).values()]
        compared = sum(len(it.totals) for it in banks if len(it.totals) > 1)
        moves = len(done) - len(reads)
        scope = f"the totals of {counted(compared, 'read')} with {counted(moves, 'transfer')}"
        unknown = None if compared and moves else f"nothing to compare: {scope}"
        if any(it.differ() for it in banks):
            unknown = "some reads have other accounts and another total. Read all accounts at once"
        found = (it for bank in banks for it in bank.wrong(Budget(limits)))
        return result_of(self.name, found, scope, unknown, {"reads": compared, "transfers": moves})


def _keeps_totals(promise: str) -> bool:
    level = levels_for(promise, sessions_only=False).get(promise)
    if level is None:
        return promise == LINEARIZABLE
    return level.implies(Level(SNAPSHOT_ISOLATION)) or level.implies(Level(REPEATABLE_READ))


class _Reads:
    """The reads of one bank, each with its accounts and their total."""

    def __init__(self, reads: Sequence[Operation]) -> None:
        self.totals: list[tuple[Operation, tuple[Value, ...], Decimal]] = []
        for read in reads:
            balances = _balances(read)
            if self.totals or any(balances.values()):  # The accounts may not exist at first.
                self.totals.append((read, (*balances,), _total(read, balances)))

    def differ(self) -> bool:
        return len({total for _, _, total in self.totals}) > 1

    def wrong(self, budget: Budget) -> Iterator[Anomaly]:
        """The reads of all accounts that do not have the most frequent total."""
        accounts = set[Value]().union(*{names for _, names, _ in self.totals})
        whole = [(it, total) for it, names, total in self.totals if len(names) == len(accounts)]
        for usual, _ in Counter(total for _, total in whole).most_common(1):
            right = next(it for it, total in whole if total == usual)
            for read, total in (it for it in whole if it[1] != usual):
                budget.check()
                yield anomaly(
                    findings.TOTAL_CHANGED,
                    f"In the read by {read.who}{in_key(read.call.key)} all accounts together held "
                    f"{total:f}, not {usual:f}: {show(read.result)}.",
                    [right, read],
                )


def _balances(read: Operation) -> Mapping[Value, Value]:
    match read.result:
        case None:
            return {}
        case Record(items):
            return dict[Value, Value](items)
        case tuple(items):
            pairs = {it[0]: it[1] for it in items if isinstance(it, tuple) and len(it) == 2}
            return pairs if len(pairs) == len(items) else dict(enumerate(items))
    raise _no_balances(read)


def _total(read: Operation, balances: Mapping[Value, Value]) -> Decimal:
    # Python adds whole numbers exactly, and much faster.
    amounts = cast("Collection[int]", balances.values())
    parts = [sum(amounts)] if {*map(type, amounts)} == {int} else amounts
    try:
        total = sum((Decimal(str(it or 0)) for it in parts), Decimal())
        if total.is_finite():
            return round(total, _DIGITS).normalize()
    except InvalidOperation:
        pass
    raise _no_balances(read)


def _no_balances(read: Operation) -> UsageError:
    found = f"event {read.index} returned {show(read.result):.40}"
    return UsageError(f"{found}, but a read of a bank must return the balances of all accounts")
