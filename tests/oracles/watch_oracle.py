"""Decides tiny histories of one watched key by trying every order of its changes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import combinations, combinations_with_replacement, permutations
from math import inf
from typing import Any

from harness.core.operations import Outcome


def orders(history: Sequence[Any]) -> Iterator[tuple[Any, ...]]:
    changes = [it for it in history if it.call.f in ("write", "delete")]
    possible = [it for it in changes if it.outcome is not Outcome.FAIL]
    for size in range(len(possible) + 1):
        for order in permutations(possible, size):
            if all(it in order for it in possible if it.outcome is Outcome.OK) and all(
                first.start <= (second.end or inf) for first, second in combinations(order, 2)
            ):
                yield order


def watches_are_legal(history: Sequence[Any]) -> bool:
    """The revisions must be multiples of 10, so that unseen changes have room between them."""
    watches = [it for it in history if it.call.f == "watch"]
    known = sorted({revision for it in watches for revision, _ in it.result})
    for order in orders(history):
        for places in combinations(range(len(order)), len(known)):
            log, revision, held, now = [], 0, None, 0
            for place, it in enumerate(order):
                revision = known[places.index(place)] if place in places else revision + 1
                now = max(now, it.start)
                if place in places or it.call.value != held:
                    log.append((revision, it.call.value, now))
                held = it.call.value
            if all(_is_beginning(it, log) for it in watches):
                return True
    return False


def _is_beginning(watch: Any, log: Sequence[tuple[int, Any, int]]) -> bool:
    due = [(at, value) for at, value, time in log if at > watch.call.value and time <= watch.end]
    return due[: len(watch.result)] == list(watch.result)


def listener_is_legal(history: Sequence[Any]) -> bool:
    """All calls of ``listen`` must be those of one listener."""
    received = [(value, it.end) for it in history if it.call.f == "listen" for value in it.result]
    return any(
        all(
            value == (order[count - 1].call.value if count else None)
            and all(it.start <= end for it in order[:count])
            for count, (value, end) in zip(counts, received, strict=True)
        )
        for order in orders(history)
        for counts in combinations_with_replacement(range(len(order) + 1), len(received))
    )
