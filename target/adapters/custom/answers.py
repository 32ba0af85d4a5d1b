"""What the answer of a user's client means. Classes and programs follow the same rules.

An answer of a wrong type is a mistake of the client. In the history, it would look like a wrong
answer of the server.
"""

from __future__ import annotations

from harness.core.clients.user_code import Mistake
from harness.core.operations import MISMATCH, Call, Completion, Outcome
from harness.core.values import Record, Value
from harness.target.adapters.custom.client_errors import HAS_A_MISTAKE

READS_ONE = ("register", "cas-register", "counter")
READS_MANY = ("set", "append")
"""The workloads whose reads return one value, and those whose reads return elements."""


def without_result(call: Call, answer: object, node: str) -> Completion | None:
    """The end of a call that was refused, or that has no result. None for any other call.

    Raises:
        Mistake: the answer does not say whether the call has taken effect.
    """
    called = call.function
    has_flag = isinstance(answer, tuple | list) and any(isinstance(part, bool) for part in answer)
    if not isinstance(answer, bool) and (call.f == "cas" or (called.refusable and has_flag)):
        wanted = "True or False" if call.f == "cas" else "only False for a refusal"
        raise _mistake(call, answer, wanted)
    if called.refusable and (answer is False or (call.f == "acquire" and answer is None)):
        return Completion(Outcome.FAIL, error=MISMATCH, node=node)
    if called.result:
        return None
    if called.refusable and _is_zero(answer):
        words = f"{call.f} returned {answer!r}, which may mean a refusal: return True or False"
        return Completion(Outcome.INFO, error=words, node=node)
    if answer is False:
        return Completion(Outcome.INFO, error=f"{call.f} returned False", node=node)
    return Completion(Outcome.OK, node=node)


def checked(call: Call, result: Value, workload: str) -> Value:
    """Returns the result of a call. Raises Mistake if the manual does not allow its type."""
    if wanted := _wanted_instead(call.f, result, workload):
        raise _mistake(call, result, wanted)
    return result


def _wanted_instead(f: str, result: Value, workload: str) -> str:
    is_one = _is_one(result)
    are_many = result is None or (isinstance(result, tuple) and all(map(_is_one, result)))
    if f == "read" and workload in READS_ONE and not is_one:
        return "only the value, or None for a missing key"
    if f == "read" and workload in READS_MANY and not are_many:
        return "a list of the elements, or None for a missing key"
    if f == "dequeue" and not is_one:
        return "only the element, or None if the queue is empty"
    if f == "acquire" and not is_one:
        return "the token of the lock, or False if the lock is held"
    if f == "snapshot" and not (are_many or isinstance(result, Record)):
        return "the balances as a list or a dict"
    return ""


def _is_one(value: Value) -> bool:
    """Any number or text is allowed, because a server with a defect may return it."""
    return not isinstance(value, bool | tuple | Record)


def _is_zero(answer: object) -> bool:
    """Whether an answer is 0 or the text of False.

    Some libraries mean by it that nothing was changed, and others that there was no error.
    """
    words = answer.decode(errors="replace") if isinstance(answer, bytes) else answer
    return (type(words) is int and words == 0) or (
        isinstance(words, str) and words.lower() in ("0", "false")
    )


def _mistake(call: Call, answer: object, wanted: str) -> Mistake:
    shown = dict(answer.items) if isinstance(answer, Record) else answer
    return Mistake(f"{HAS_A_MISTAKE}: {call.f} returned {shown!r:.60}, but must return {wanted}.")
