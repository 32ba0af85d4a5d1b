"""The operations on logs such as Kafka's. Each key is one log, and its values are unique.

========= =========================== ====================================================
f         value                       result
========= =========================== ====================================================
send      the value                   its offset; None if a recorded history lacks it
poll      an offset; None if unknown  the next records from there: ((offset, value), …)
consume   None                        the records that a group's member gets, in any order
commit    the last processed offset   None
committed None                        the committed offset, or None
transact  steps: ((f, key, value), …) the result of each step
========= =========================== ====================================================

A transaction whose last step is :data:`ABORT` must have no effect. In a recorded history, a call
that did not succeed can have results too.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any, TypeAlias, cast

from harness.core.operations import Call, Function, Operation, Outcome

LOG = "log"
SEND, POLL, CONSUME, TRANSACT = "send", "poll", "consume", "transact"
COMMIT, COMMITTED = "commit", "committed"
ASSIGN, SUBSCRIBE = "assign", "subscribe"
"""These prepare a client's consumer. They are part of the call that needs it."""
ABORT = ("abort", None, None)

REQUIRED = frozenset({SEND, POLL})
OPTIONAL = frozenset({CONSUME, COMMIT, COMMITTED, TRANSACT})
UNSUPPORTED = "unsupported"
"""The error with which a client program answers an optional function that it lacks."""

PROBE = Call(SEND, "ready", 0)

_read = partial(Function, result=True, changes=False, numbers=True)
_prepare = partial(Function, result=False, changes=False)
# A system may abort a transaction without a write, and keep committed offsets on other nodes.
_other = partial(Function, argument=True, changes=True, session=True, shows_writes=False)
FUNCTIONS = (
    Function(SEND, argument=True, result=True, changes=True, numbers=True),
    # Drivers fetch records ahead, and many return none while they have no connection.
    _read(POLL, argument=True, local=True),
    _read(CONSUME, argument=False, local=True),
    _read(COMMITTED, argument=False),
    _other(COMMIT, result=False),
    _other(TRANSACT, result=True, numbers=True, spread=True),
    _prepare(ASSIGN, argument=True),
    _prepare(SUBSCRIBE, argument=False),
)

Step: TypeAlias = tuple[str, Any, Any, Any]
"""Function, key, value and result."""


def steps(call: Call, result: Any) -> Sequence[Step]:
    """The steps of a transaction, or a single call as one step."""
    if call.f != TRANSACT:
        return ((call.f, call.key, call.value, result),)
    asked: Any = call.value
    answers = result or (None,) * len(asked)
    return [(f, key, value, answer) for (f, key, value), answer in zip(asked, answers, strict=True)]


def aborts(call: Call) -> bool:
    """Whether a call is a transaction that the client is to abort."""
    return call.f == TRANSACT and isinstance(call.value, tuple) and ABORT in call.value


def is_offset(value: object) -> bool:
    """Whether a value can be an offset."""
    return type(value) is int and value >= 0


def are_records(value: object) -> bool:
    """Whether a value consists of pairs of an offset and a value."""
    return isinstance(value, tuple) and all(
        isinstance(it, tuple) and len(it) == 2 and is_offset(it[0]) for it in value
    )


def commit_floor(commits: Sequence[Operation]) -> tuple[int, Operation] | None:
    """The lowest committed offset that these commits allow, and the last acknowledged commit.

    None if no commit was acknowledged. The bound holds for systems that keep the last offset, and
    for those that keep the highest.
    """
    acknowledged = (commit for commit in commits if commit.outcome is Outcome.OK)
    last = max(acknowledged, key=lambda commit: commit.start, default=None)
    if last is None:
        return None
    # Any commit that had not ended when the last one began may have taken effect after it.
    late = (commit for commit in commits if commit.end is None or commit.end >= last.start)
    offsets = (
        cast(int, commit.call.value) for commit in late if commit.outcome is not Outcome.FAIL
    )
    return min(offsets), last


def wanted_instead(f: str, result: object) -> str:
    """The form that the result of a single call must have. Empty if it has this form."""
    if f in (POLL, CONSUME) and not are_records(result):
        return "a list of pairs of offset and value, with offsets that are whole numbers from 0"
    if f == SEND and not is_offset(result):
        return "the offset of the record, a whole number from 0"
    if f == COMMITTED and not (result is None or type(result) is int):
        return "the committed offset, or None"
    return ""
