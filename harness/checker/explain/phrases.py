"""Describes operations, for the sentences of an anomaly."""

from __future__ import annotations

from harness.checker.model import enumerated
from harness.core.operations import BUILT_IN, Operation, Outcome
from harness.core.units import show_ms
from harness.core.values import Value, show


def did(operation: Operation, key: Value) -> str:
    """What an operation did, without the subject: ``read 3 from key k7``."""
    call, result = operation.call, _result(operation.result)
    value, what = show(call.value), _object(key, call.f)
    match call.f, call.value:
        case "read" | "get", _:
            return f"read {result}" + (f" from {what}" if key is not None else "")
        case "write", None:
            return f"deleted {what}"
        case "cas", (expected, new) if operation.outcome is Outcome.FAIL:
            pair = f"from {show(expected)} to {show(new)}"
            return f"was refused a cas {pair} on {what} because it held another value"
        case "cas", (expected, new):
            return f"changed {what} from {show(expected)} to {show(new)} by cas"
        case "dequeue", _:
            if operation.result is None:
                return f"found {what} empty"
            return f"dequeued {result} from {what}"
        case "txn", _:
            return f"ran the transaction {_result(operation.result or call.value)}"
        case "acquire", _ if operation.result is not None:
            return f"acquired {what} with the token {result}"
        case f, _ if f in _PHRASES:
            return _phrase(_PHRASES[f][0], value, key, f)
        case f, asked:
            has_result = operation.result is not None or call.function.result
            answer = f" with the result {result}" if has_result else ""
            return f"ran {f}{'' if asked is None else f' {value}'} on {what}{answer}"


_PHRASES = {
    "write": ("wrote {} to", "write {} to"),
    "put": ("wrote {} to", "write {} to"),
    "append": ("appended {} to", "append {} to"),
    "add": ("added {} to", "add {} to"),
    "increment": ("added {} to", "add {} to"),
    "enqueue": ("enqueued {} on", "enqueue {} on"),
    "delete": ("deleted", "delete"),
    "acquire": ("acquired", "acquire"),
    "release": ("released", "release"),
}
"""Function → the words for a call, in the past tense and in the infinitive.

These functions are described by their argument. Their result is not needed.
"""
_READS = {"dequeue": "dequeue from", "read": "read from", "get": "read from"}
"""Function → the words for a call that returns the state or a part of it, in the infinitive."""


def tells_state(operation: Operation) -> bool:
    """Whether the answer of an operation shows the state of the object."""
    f = operation.call.f
    answered = operation.result not in (None, operation.call.value)
    return f in _READS or operation.call.function.reads or (answered and f not in _PHRASES)


def asked(operation: Operation, key: Value) -> str:
    """What an operation requested: ``write 3 to key k7``."""
    call = operation.call
    match call.f, call.value:
        case "cas", (expected, new):
            return f"change {_object(key, call.f)} from {show(expected)} to {show(new)} by cas"
        case "write", None:
            return f"delete {_object(key, call.f)}"
        case f, _ if f in _READS:
            return _phrase(_READS[f], "", key, f)
        case f, value if f in _PHRASES:
            return _phrase(_PHRASES[f][1], show(value), key, f)
        case f, value:
            return f"run {f}{'' if value is None else f' {show(value)}'} on {_object(key, f)}"


def had_happened(operation: Operation, subject: Operation | None = None) -> str:
    """Says that an operation had ended: ``the write of 4 had been acknowledged``.

    ``subject`` is the operation that the sentence begins with. Its process is called "it".
    """
    call = operation.call
    who = "it" if subject and subject.process == operation.process else operation.who
    result = _result(operation.result)
    match call.f, call.value:
        case "read" | "get", _:
            return f"{who} had read {result}"
        case ("delete", _) | ("write", None):
            return "the deletion had been acknowledged"
        case "write" | "put", value:
            return f"the write of {show(value)} had been acknowledged"
        case "cas", (expected, new) if operation.outcome is Outcome.OK:
            return f"the cas from {show(expected)} to {show(new)} had succeeded"
        case "cas", (expected, new):
            return f"a cas from {show(expected)} to {show(new)} had found another value"
        case "increment", None:
            return "an increment had been acknowledged"
        case ("append" | "add" | "increment" | "enqueue") as f, value:
            verb = f if f in ("append", "enqueue") else "addition"
            return f"the {verb} of {show(value)} had been acknowledged"
        case "dequeue", _:
            return f"{who} had dequeued {result}"
        case "acquire", _:
            token = "" if operation.result is None else f" with the token {result}"
            return f"{who} had acquired the lock{token}"
        case "release", _:
            return f"{who} had released the lock"
        case f, _ if f not in BUILT_IN and call.function.result:
            return f"the {f} of {operation.who} had returned {result}"
        case f, _:
            name = "transaction" if f == "txn" else f
            return f"the {name} of {operation.who} had been acknowledged"


def step(operation: Operation, key: Value, *, timed: bool = True) -> str:
    """One operation of a counterexample as a sentence.

    Without ``timed``, the sentence does not say how long the operation took.
    """
    who = operation.who.capitalize()
    match operation.outcome:
        case Outcome.OK:
            took = show_ms((operation.end or operation.start) - operation.start)
            return f"{who} {did(operation, key)}{f' in {took}' if timed else ''}."
        case Outcome.FAIL if operation.call.f == "cas":
            return f"{who} {did(operation, key)}."
        case Outcome.FAIL:
            error = f" ({operation.error})" if operation.error else ""
            return f"{who} tried to {asked(operation, key)} and was refused{error}."
        case Outcome.INFO:
            return (
                f"{who} tried to {asked(operation, key)} and got no answer. The operation may take "
                "effect at any later time, or never."
            )


def _result(value: Value) -> str:
    """A result as text. A long list is shortened in the middle."""
    if isinstance(value, tuple):
        return enumerated(value, "[]", show)
    return show(value)


_OBJECTS = {"acquire": "lock", "release": "lock", "enqueue": "queue", "dequeue": "queue"}
"""Function → the word for an object that has it. For all other functions, the word is "object"."""


def _object(key: Value, f: str) -> str:
    return f"the {_OBJECTS.get(f, 'object')}" if key is None else f"key {show(key)}"


def _phrase(template: str, value: str, key: Value, f: str) -> str:
    """Fills a value into a template, and appends the key if there is one."""
    words = template.format(value)
    if key is None and "{}" in template:
        return words.rpartition(" ")[0]
    return f"{words} {_object(key, f)}"
