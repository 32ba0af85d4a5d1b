"""Banks: transfers only move money, so the total of all accounts never changes.

A *snapshot* reads all accounts at once. The last snapshots must show the result of all acknowledged
transfers. Unanswered transfers may or may not be included. If the final balances are wrong, some
transfers were lost or made twice. The balances do not show which ones.

This is the bank test of Jepsen. A snapshot that sees only half of a transfer is a read skew
(Berenson et al., "A critique of ANSI SQL isolation levels", 1995, section 3).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from operator import add

from harness.checker.anomalies.losses import Loss, last_reads, node_of, successful, summed
from harness.checker.anomalies.results import anomaly, counted, in_key, of_key, result_of
from harness.checker.checks.key_check import KeyCheck, Keys
from harness.checker.search.limits import Budget
from harness.core import findings
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.values import Value, show
from harness.core.verdict import Anomaly, CheckResult

MOST_UNKNOWN = 10
"""If a bank has more unanswered transfers than this, its final balances are not checked.

The check would have to try every subset of these transfers.
"""

FEW = 4
"""A violation lists the legal balances only if there are fewer of them than this."""


class Bank:
    """A bank: a set of accounts that a client creates with the operation ``open``.

    Attributes:
        opened: the call of ``open``.
        names: the names of the accounts.
        balance: the initial balance of each account.
        total: the sum of all accounts, which never changes.
        last: the snapshots that show the final balances.
        gone: the amount of money that is missing in every one of these snapshots.
    """

    def __init__(
        self, operations: Sequence[Operation], opened: Operation, names: list[Value], balance: int
    ) -> None:
        self.key, self.operations, self.opened = opened.call.key, operations, opened
        self.names, self.balance, self.total = tuple(names), balance, len(names) * balance
        snapshots = [it for it in operations if it.call == Call("snapshot", self.key, self.names)]
        changes = [it for it in operations if it.call.f != "snapshot"]
        self.last = last_reads(snapshots, changes) if opened.outcome is Outcome.OK else ()
        self.gone = max(0, min((self.total - sum(_balances(it)) for it in self.last), default=0))


class BankCheck(KeyCheck):
    """Finds totals that change, negative balances, and money or transfers that are lost."""

    name = "bank"
    description = "The total of all accounts never changes, and no balance is negative."
    functions = frozenset({"open", "transfer", "snapshot"})

    def judge(self, keys: Keys, history: History, budget: Budget) -> CheckResult:
        """Runs the check. The time is linear in the size of all snapshots."""
        done = [it.call.f for it in history.operations if it.outcome is Outcome.OK]
        snapshots, moves = done.count("snapshot"), done.count("transfer")
        opened = done.count("open")
        scope = (
            f"{counted(snapshots, 'snapshot')} and {counted(moves, 'transfer')} of "
            f"{counted(opened, 'bank')}"
        )
        unknown = None if snapshots and moves else f"nothing to check: {scope}"
        losses, found = flaws(keys, budget)
        figures = {"snapshots": snapshots, "transfers": moves, "banks": opened}
        return result_of(self.name, found, scope, unknown, figures, losses)


def flaws(keys: Keys, budget: Budget) -> tuple[Sequence[Loss], Iterator[Anomaly]]:
    """The losses of all banks, and their impossible snapshots."""
    banks = [*filter(None, map(_bank, keys.values()))]
    return _losses(banks), (item for bank in banks for item in _wrong(bank, budget))


def _bank(operations: Sequence[Operation]) -> Bank | None:
    """The bank of one key. None if no client called ``open`` for it."""
    opened = next((it for it in operations if it.call.f == "open"), None)
    match opened and opened.call.value:
        case (*names, int(balance)) if opened is not None:
            return Bank(operations, opened, names, balance)
    return None


def _losses(banks: Sequence[Bank]) -> tuple[Loss, ...]:
    """A loss for each bank whose final balances lack money or do not match its transfers."""
    found: list[Loss] = []
    for bank in banks:
        legal = _possible(bank)
        wrong = [it for it in bank.last if it.result not in legal]
        if not wrong:
            continue
        if bank.gone:
            kind, words = findings.LOST_MONEY, f"{bank.gone:,} of {bank.total:,} is gone"
        elif legal and all(_plausible(bank, it) for it in wrong):
            kind = findings.WRONG_BALANCES if len(wrong) == len(bank.last) else findings.MISSING
            words = "this does not follow from the acknowledged transfers"
        else:
            continue
        if kind == findings.MISSING and not wrong[-1].final:
            continue
        snapshot = wrong[-1]
        at = f" at {snapshot.node}" if snapshot.node else ""
        sentence = f"The last snapshot{of_key(bank.key)}{at} is {show(snapshot.result)}: {words}."
        few = tuple(sorted(map(show, legal))) if len(legal) < FEW else ()
        shown = anomaly(kind, sentence, [bank.opened, snapshot], legal=few)
        found.append(Loss(1, shown, {node_of(it): int(it in wrong) for it in bank.last}))

    def words_of(kind: str, total: int, where: str) -> str:
        opened = sum(it.opened.outcome is Outcome.OK for it in banks)
        some = f"{total:,} of {counted(opened, 'bank')}"
        if kind == findings.LOST_MONEY:
            return f"{some} {'has' if total == 1 else 'have'} lost money."
        if kind == findings.MISSING:
            return f"The last transfers of {some} are {findings.MISSING} ({where})."
        return f"The last balances of {some} do not follow from the acknowledged transfers."

    return summed(found, words_of)


def _plausible(bank: Bank, snapshot: Operation) -> bool:
    """Whether a snapshot has all accounts or none, no negative balance and not too much money."""
    held = _balances(snapshot)
    return (
        len(held) in (0, len(bank.names)) and sum(held) <= bank.total and min(held, default=0) >= 0
    )


def _balances(snapshot: Operation) -> list[int]:
    """The balances in a snapshot. Accounts that do not exist yet are left out."""
    held = snapshot.result if isinstance(snapshot.result, tuple) else ()
    return [it for it in held if isinstance(it, int)]


def _possible(bank: Bank) -> frozenset[Value]:
    """The possible balances after all acknowledged transfers and any of the unanswered ones.

    Empty if there are too many unanswered transfers to try.
    """
    moves = [
        it for it in bank.operations if it.call.f == "transfer" and it.outcome is not Outcome.FAIL
    ]
    if sum(it.outcome is Outcome.INFO for it in moves) > MOST_UNKNOWN:
        return frozenset()
    possible = {(bank.balance,) * len(bank.names)}
    for it in moves:
        match it.call.value:
            case (source, to, int(amount)):
                change = [amount * ((name == to) - (name == source)) for name in bank.names]
                moved = {tuple(map(add, balances, change)) for balances in possible}
                possible = moved if it.outcome is Outcome.OK else possible | moved
    return frozenset(possible)


def _wrong(bank: Bank, budget: Budget) -> Iterator[Anomaly]:
    """Finds impossible snapshots.

    Money that is missing in all of the last snapshots is reported as a loss. So a snapshot that
    lacks no more than this amount is not reported here as well.
    """
    budget.check()
    key, opened, names, total = bank.key, bank.opened, bank.names, bank.total
    for snapshot in successful([it for it in bank.operations if it.call.f == "snapshot"]):
        held = _balances(snapshot)
        if set(snapshot.call.value if isinstance(snapshot.call.value, tuple) else ()) != set(names):
            continue
        if 0 < total - sum(held) <= bank.gone:
            continue
        if len(held) == len(names) and min(held) < 0:
            kind, words = findings.NEGATIVE_BALANCE, f"an account held {min(held)}"
        elif held and (sum(held) != total or len(held) < len(names)):
            kind = findings.TOTAL_CHANGED
            words = f"all accounts together held {sum(held)}, not {total}"
        elif not held and opened.outcome is Outcome.OK and (opened.end or 0) < snapshot.start:
            kind = findings.STALE_READ
            words = "no account existed, although the bank had been opened"
        else:
            continue
        where = f"In the snapshot of {snapshot.who}{in_key(key)}"
        yield anomaly(kind, f"{where} {words}: {show(snapshot.result)}.", [opened, snapshot])
