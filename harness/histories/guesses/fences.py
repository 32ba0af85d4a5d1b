"""Fencing tokens of locks whose releases do not name the token, such as those of Hazelcast.

Hazelcast answers an acquire with a map like ``{:client "c1" :fence 5 :uid 101}``. Its releases
have no fence, or the fence 0. If the holder acquires the lock again, it gets the same fence, and
the lock is free after as many releases as acquires.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from harness.columns.selections import samples
from harness.core.operations import MISMATCH, Operation, Outcome
from harness.core.values import Record, Value
from harness.histories.reading import Assumption, Reading, unanswered

_TOKENS = (":fence", "fence", ":token", "token")


@dataclass(slots=True)
class _Hold:
    """What a process holds.

    Attributes:
        token: None if the answer to the acquire is missing.
        depth: how many releases are missing.
        unsure: whether an acquire has an unknown outcome.
        released: whether a release was kept that may have freed the lock.
    """

    token: Value
    depth: int = 1
    unsure: bool = False
    released: bool = False


def locks(reading: Reading) -> Iterator[Assumption]:
    """Finds the tokens in a history that has only acquires and releases."""
    if reading.history.called().keys() <= {"acquire", "release"}:
        yield from tokens(reading)


def tokens(reading: Reading) -> Iterator[Assumption]:
    """Decides whether the results of acquires are fencing tokens."""
    plain = samples(operations := reading.history.operations)
    if any(not isinstance(it.result, int | None) for it in plain):
        plain = [replace(it, result=_token(it.result)) for it in operations]
        reading.change(operations=plain)
    elif any(it.result is not None for it in plain):
        plain = [*operations]
    acquires = [it for it in plain if it.call.f == "acquire" and it.outcome is Outcome.OK]
    results = {it.result for it in acquires} - {None}
    if not results:
        if {type(it.call.value) for it in acquires} == {int}:
            words = "the arguments of acquires are not judged. Record a fencing token as the result"
            yield Assumption("no-tokens", words)
        return
    if all(it.result == it.call.value for it in acquires):
        words = "acquires return their arguments, which are not taken as fencing tokens"
    elif results == {0}:
        words = "all fences are 0, so the lock has no fencing tokens"
    else:
        given = {_token(it.call.value) for it in plain if it.call.f == "release"}
        holds = {(it.process, it.call.key, it.result) for it in acquires}
        if given - results or len(holds) < len(acquires):
            yield from _holders(reading)
        return
    reading.change(operations=[replace(it, result=None) for it in plain])
    yield Assumption("no-tokens", words)


def without_tokens(operations: Sequence[Operation]) -> list[Operation]:
    """The operations of a lock as those of a mutex."""
    return [
        replace(_refused(op), call=replace(op.call, value=None), result=None) for op in operations
    ]


def _holders(reading: Reading) -> Iterator[Assumption]:
    """Adds the holder's token to each release. Its first acquire and its last release remain."""
    kept: list[Operation] = []
    holds: dict[tuple[int, Value], _Hold] = {}
    granted: dict[Value, tuple[int, int]] = {}
    """Key → its last token, and when it was granted."""
    for it in reading.history.operations:
        acquires = it.call.f == "acquire"
        if acquires and it.outcome is Outcome.OK and type(it.result) is int and it.result:
            token, end = granted.get(it.call.key, (it.result, 0))
            if token > it.result and end < it.start:
                # The lock had a later holder, so this is no second acquire of the same one.
                holds.pop((it.process, it.call.key), None)
            granted[it.call.key] = it.result, it.end or 0
        if changed := (_acquire if acquires else _release)(it, holds):
            kept.append(changed)
    yield Assumption("last-token", "releases are taken as those of the caller's last token")
    if len(kept) < len(reading.history):
        words = "only the first acquire and the last release of a holder count"
        yield Assumption("reentrant", f"the lock is taken as reentrant: {words}")
    reading.change(operations=kept)


def _token(value: Value) -> Value:
    if not isinstance(value, Record):
        return value
    return next((item for name, item in value.items if name in _TOKENS), None)


def _refused(operation: Operation) -> Operation:
    """A refusal that shows nothing, because an unanswered acquire may have been the cause."""
    return replace(operation, error="refused") if operation.error == MISMATCH else operation


def _acquire(operation: Operation, holds: dict[tuple[int, Value], _Hold]) -> Operation | None:
    """The acquire as the model of a lock needs it. None if the process already has the lock."""
    place = operation.process, operation.call.key
    hold = holds.get(place)
    if operation.outcome is Outcome.FAIL:
        return _refused(operation)
    if operation.outcome is Outcome.INFO or not operation.result:
        # Fence 0 does not show whether the process got the lock.
        if hold is None:
            holds[place] = _Hold(None, unsure=True)
        else:
            hold.unsure, hold.released = True, False
        return unanswered(operation)
    if hold is not None and hold.token == operation.result:
        hold.depth += 1
        return None
    holds[place] = _Hold(operation.result, unsure=hold is not None and hold.unsure)
    return operation


def _release(operation: Operation, holds: dict[tuple[int, Value], _Hold]) -> Operation | None:
    """The release with its token. None if the process still has the lock after it."""
    place = operation.process, operation.call.key
    hold = holds.get(place)
    # After an unanswered acquire, the process may hold the lock with an unknown token.
    token = None if hold is None or hold.unsure else hold.token
    operation = replace(operation, call=replace(operation.call, value=token), result=None)
    if operation.outcome is Outcome.FAIL:
        return _refused(operation) if token is None else operation
    if hold is None:
        return operation
    hold.depth -= 1
    if hold.released:
        return None
    if hold.unsure or operation.outcome is Outcome.INFO:
        hold.released = True
        return unanswered(operation)
    if hold.depth:
        return None
    del holds[place]
    return operation
