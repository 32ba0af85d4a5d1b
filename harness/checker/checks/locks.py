"""Locks: a lock has one holder at a time, and each fencing token is greater than the one before.

A process certainly holds a lock from the return of its acquire to the call of its release.
Unanswered acquires are ignored here, because the linearizability check covers them with its model
of a lock. Fencing tokens are the sequencers of Chubby (Burrows, "The Chubby lock service", OSDI
2006, section 2.4).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import cast

from harness.checker.anomalies.losses import successful
from harness.checker.anomalies.results import Uncheckable, anomaly, counted, in_key, result_of
from harness.checker.checks.key_check import KeyCheck, Keys
from harness.checker.search.limits import Budget
from harness.columns.selections import of_form, samples
from harness.core import findings
from harness.core.operations import MISMATCH, History, Operation, Outcome
from harness.core.values import Value, show
from harness.core.verdict import Anomaly, CheckResult


class Hold:
    """A period in which a process held a lock.

    Attributes:
        acquire: the acquire that was granted.
        since: when the acquire returned.
        until: until when the process certainly held the lock. Infinite without a release.
        release: the first release with this token that was not refused.
        refused: a release with this token that was refused although the lock was still held. None
            if there is none.
    """

    def __init__(self, acquire: Operation, releases: Sequence[Operation]) -> None:
        self.acquire, self.token = acquire, cast("int", acquire.result)
        self.since = acquire.end or 0
        self.release = next((it for it in releases if it.outcome is not Outcome.FAIL), None)
        last = float("inf") if self.release is None else self.release.start
        refused = (it for it in releases if it.outcome is Outcome.FAIL and it.start > self.since)
        self.refused = next((it for it in refused if (it.end or it.start) < last), None)
        self.until = last if self.refused is None else self.refused.start


class LockCheck(KeyCheck):
    """Finds locks with two holders, and fencing tokens that were given twice or do not grow."""

    name = "lock"
    description = "A lock has one holder at a time, and each gets a higher token than the last."
    functions = frozenset({"acquire", "release"})

    def wrong(self, key: Value, known: list[Hold], budget: Budget) -> Iterator[Anomaly]:
        """The violations of one lock."""
        budget.check()
        yield from _two_holders(key, known)
        yield from _tokens(key, known)
        yield from _lost(key, known)

    def judge(self, keys: Keys, _history: History, budget: Budget) -> CheckResult:
        """Runs the check, in O(n log n) for n operations."""
        locks = {key: holds(operations) for key, operations in keys.items()}
        number = sum(map(len, locks.values()))
        releases = [it.release for known in locks.values() for it in known if it.release]
        scope = f"{counted(number, 'successful acquire')} of {counted(len(keys), 'lock')}"
        unknown = None if number > 1 else f"nothing to check: {scope}"
        found = (item for key, known in locks.items() for item in self.wrong(key, known, budget))
        figures = {"holds": number, "released": len(successful(releases)), "locks": len(keys)}
        return result_of(self.name, found, scope, unknown, figures)


class LeaseCheck(LockCheck):
    """Checks only the fencing tokens, because a lease may expire while a client holds it."""

    name = "lease"
    description = "Each holder of a lock gets a higher token than the last."

    def wrong(self, key: Value, known: list[Hold], budget: Budget) -> Iterator[Anomaly]:
        """The violations of one lease."""
        budget.check()
        return _tokens(key, known)


def holds(operations: Sequence[Operation]) -> list[Hold]:
    """The periods in which a lock was held, in order of time.

    Raises:
        Uncheckable: a token is not a whole number.
    """
    granted = successful(of_form(operations, lambda it: it.call.f == "acquire"))
    for it in samples(granted):
        if isinstance(it.result, bool) or not isinstance(it.result, int):
            received = f"event {it.index} received the token {show(it.result)}"
            raise Uncheckable(f"{received}, which is not a whole number")
    releases: dict[Value, list[Operation]] = {}
    called = of_form(operations, lambda it: it.call.f == "release")
    for it in sorted(called, key=lambda it: it.start):
        # A release that failed with another error says nothing about the lock.
        if it.outcome is not Outcome.FAIL or it.error == MISMATCH:
            releases.setdefault(it.call.value, []).append(it)
    found = (Hold(it, releases.get(it.result, ())) for it in granted)
    return sorted(found, key=lambda hold: hold.since)


def _two_holders(key: Value, known: list[Hold]) -> Iterator[Anomaly]:
    """Finds overlapping periods, in which a lock had two holders.

    Each period is compared with the earlier period that ends last.
    """
    longest: Hold | None = None
    for hold in known:
        if hold.until <= hold.since:
            continue
        if longest is not None and longest.until > hold.since:
            mine, other = hold.acquire, longest.acquire
            yield anomaly(
                findings.TWO_HOLDERS,
                f"{mine.who.capitalize()} received the lock with token {hold.token}{in_key(key)} "
                f"while {other.who} held it with token {longest.token}.",
                [other, mine],
            )
        if longest is None or hold.until > longest.until:
            longest = hold


def _tokens(key: Value, known: list[Hold]) -> Iterator[Anomaly]:
    """Finds tokens that were given twice, or that are lower than an earlier one.

    A token is too low if its acquire was called after an acquire with a higher token had returned.
    """
    ordered = sorted(known, key=lambda hold: (hold.token, hold.since))
    for one, two in pairwise(ordered):
        if one.token == two.token:
            yield anomaly(
                findings.TOKEN_GIVEN_TWICE,
                f"Processes {one.acquire.process} and {two.acquire.process} both received "
                f"token {one.token}{in_key(key)}.",
                [one.acquire, two.acquire],
            )
    latest: Hold | None = None
    for hold in ordered:
        if latest is not None and latest.token < hold.token and hold.since < latest.acquire.start:
            mine, other = latest.acquire, hold.acquire
            yield anomaly(
                findings.TOKEN_WENT_BACK,
                f"{mine.who.capitalize()} received token {latest.token}{in_key(key)} after "
                f"{other.who} had received the higher token {hold.token}.",
                [other, mine],
            )
        if latest is None or hold.acquire.start > latest.acquire.start:
            latest = hold


def _lost(key: Value, known: list[Hold]) -> Iterator[Anomaly]:
    for hold in known:
        if hold.refused is not None:
            yield anomaly(
                findings.LOCK_LOST,
                f"{hold.acquire.who.capitalize()} received the lock with token {hold.token}"
                f"{in_key(key)}, but its release was refused because it no longer held the lock.",
                [hold.acquire, hold.refused],
            )
