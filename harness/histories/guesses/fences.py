"""Fencing tokens of locks whose releases do not name the token, such as those of Hazelcast.

Hazelcast answers an acquire with a map like ``{:client "c1" :fence 5 :uid 101}``. Its releases
have no fence, or the fence 0. If the holder acquires the lock again, it gets the same fence, and
the lock is free after as many releases as acquires.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from harness.core.operations import MISMATCH, Operation, Outcome
from harness.core.values import Record, Value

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


def with_tokens(operations: Sequence[Operation]) -> tuple[list[Operation], list[str]]:
    """Adds the token of the holder to each release. ``operations`` must be in order of call.

    Only the first acquire and the last release of a holder remain. Also returns the warnings.
    """
    plain = [replace(it, result=_token(it.result)) for it in operations]
    acquires = [it for it in plain if it.call.f == "acquire" and it.outcome is Outcome.OK]
    tokens = {it.result for it in acquires} - {None}
    if not tokens:
        numbers = all(type(it.call.value) is int for it in acquires)
        words = "the arguments of acquires are not judged. Record a fencing token as the result"
        return plain, [words] if acquires and numbers else []
    if all(it.result == it.call.value for it in acquires):
        words = "acquires return their arguments, which are not taken as fencing tokens"
        return [replace(it, result=None) for it in plain], [words]
    if tokens == {0} and len(acquires) > 1:
        words = "all fences are 0, so the lock has no fencing tokens"
        return [replace(it, result=None) for it in plain], [words]
    given = {_token(it.call.value) for it in plain if it.call.f == "release"}
    if given <= tokens and len({(it.process, it.result) for it in acquires}) == len(acquires):
        return plain, []
    kept: list[Operation] = []
    holds: dict[tuple[int, Value], _Hold] = {}
    granted: dict[Value, Operation] = {}
    for it in plain:
        if (
            it.call.f == "acquire"
            and it.outcome is Outcome.OK
            and type(it.result) is int
            and it.result
        ):
            before = granted.get(it.call.key, it)
            if (
                isinstance(before.result, int)
                and before.result > it.result
                and (before.end or 0) < it.start
            ):
                # The lock had a later holder, so this is no second acquire of the same one.
                holds.pop((it.process, it.call.key), None)
            granted[it.call.key] = it
        changed = (_acquire if it.call.f == "acquire" else _release)(it, holds)
        if changed is not None:
            kept.append(changed)
    warnings = ["releases are taken as those of the caller's last token"]
    if len(kept) < len(plain):
        warnings.append(
            "the lock is taken as reentrant: only the first acquire and the last release of a "
            "holder count"
        )
    return kept, warnings


def _token(value: Value) -> Value:
    if not isinstance(value, Record):
        return value
    return next((item for name, item in value.items if name in _TOKENS), None)


def _unanswered(operation: Operation) -> Operation:
    return replace(operation, outcome=Outcome.INFO, end=None, result=None)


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
        return _unanswered(operation)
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
        return _unanswered(operation)
    if hold.depth:
        return None
    del holds[place]
    return operation
