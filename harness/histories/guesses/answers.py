"""Finds the result and the outcome of operations that are not marked as ok, fail or info.

Most people record what their library returned: a status, an error, a flag or a number of rows. An
operation counts as successful only if none of them says otherwise. It counts as failed only after a
definite refusal.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence, Set
from dataclasses import dataclass, replace
from typing import Any

from harness.core.operations import MISMATCH
from harness.core.values import Record, Value, freeze
from harness.histories.assemble import FINDS, WITHOUT_ARGUMENT
from harness.histories.entry import Entry
from harness.histories.guesses.function_names import usual_name
from harness.histories.guesses.statuses import Status, is_error, is_indefinite, status_of
from harness.histories.syntax.edn import Text
from harness.histories.syntax.field_names import Fields

_HTTP = frozenset({200, 201, 204, 400, 404, 408, 409, 412, 429, 500, 502, 503, 504})
"""The usual codes of HTTP. If writes return only these numbers, they are no versions."""

_NIL = "an answer that says that there was no such key counts as a read of nil"

_Sign = tuple[Status, Any]
"""What a field says about the outcome, and its content."""


@dataclass(slots=True)
class _Answer:
    """What an operation returned. ``f`` is the usual name of its function."""

    call: Entry
    f: str
    result: Any
    signs: list[_Sign]
    version: Any
    blank: bool
    """Whether there is a field for the status, but it is empty."""

    @property
    def sign(self) -> _Sign:
        """The sign that decides the outcome."""
        return min(self.signs, key=lambda it: it[0].value, default=(Status.SUCCESS, None))


def completions(
    text: Text, calls: Sequence[Entry], records: Sequence[Fields], warnings: list[str]
) -> list[Entry]:
    """The completion of each call. ``records`` has the fields with the answer to each call.

    The word ``fail`` is a definite refusal only if the file has another word for unknown outcomes.

    Raises:
        FormatError: a function never succeeded, unless an unknown status means success.
    """
    maps = (it.value for it in calls if isinstance(it.value, Record))
    documents = {frozenset(name for name, _ in it.items) for it in maps} - {frozenset()}
    swaps = (it.value for it in calls if isinstance(it.value, tuple))
    written = {it.value for it in calls}.union(*swaps)
    answers = [_answer(*pair, documents, written) for pair in zip(calls, records, strict=True)]
    alike: dict[tuple[str, bool], list[_Answer]] = {}
    for answer in answers:
        alike.setdefault((answer.f, answer.call.condition is None), []).append(answer)
    _check_results(text, answers, records, written)
    # If writes return 0 as well, it means that there was no error.
    if all(it.result != 0 for it in answers if it.f == "write"):
        for it in answers:
            if it.f == "delete" and it.result == 0 and it.sign[0] is Status.SUCCESS:
                it.signs.append((Status.REFUSED, "nothing deleted"))
    for it in () if any(f in ("add", "append") for f, _ in alike) else answers:
        if it.f in FINDS and is_error(it.result) and it.result not in written:
            it.signs.append((Status.ERROR, it.result))
    for group in alike.values():
        _compare(group, written)
        others = [it for it in group if it.sign[0] is Status.OTHER]
        if len(others) > 1 and all(it.sign[0] is not Status.SUCCESS for it in group):
            words = f"the status {others[0].sign[1]!r:.40} is unknown. Write ok, rejected or error"
            raise text.error(others[0].call.at, words)
    types = {Status.SUCCESS: "ok", Status.MISSING: "fail", Status.REFUSED: "fail"}
    if any(it.sign[0] is Status.UNKNOWN for it in answers):
        types[Status.FAILED] = "fail"
    unclear: Counter[str] = Counter()
    found = []
    for it in answers:
        status, word = it.sign
        if status is Status.MISSING and it.f in FINDS:
            status, it.result = Status.SUCCESS, "" if it.result == "" else None
            warnings += [] if _NIL in warnings else [_NIL]
        kind = types.get(status, "info")
        if kind == "info" and status is not Status.UNKNOWN:
            unclear[str(word).lower()[:40]] += 1
        error = None if status in (Status.SUCCESS, Status.UNKNOWN) else freeze(word)
        value, version = freeze(it.result), freeze(it.version)
        found.append(replace(it.call, type=kind, value=value, error=error, version=version))
    for word, count in unclear.most_common(5):
        warnings.append(f"operations with the status {word} may have taken effect: {count}")
    return found


def _answer(
    call: Entry, fields: Fields, documents: Set[frozenset[str]], written: Set[Value]
) -> _Answer:
    """Reads one answer.

    Data may look like a status. So ``written`` has all written values, and ``documents`` has the
    names of the fields of each written map.
    """
    f, result = usual_name(call.f), fields.get("result")
    reads = f in WITHOUT_ARGUMENT
    stored = isinstance(result, dict) and any(names <= result.keys() for names in documents)
    inner = Fields({}) if stored else fields.within("result")
    signs, errors = [*_signs(fields, f)], [*_errors(fields)]
    # In Porcupine's etcd model, only a compare-and-set uses the field `ok`.
    if "unknown" in inner:
        signs += [(Status.UNKNOWN, None)] if inner.get("unknown") else []
        result = inner.get("ok") if f == "cas" else inner.get("value")
    elif (within := [*_signs(inner, f)]) or any(_errors(inner)) or "value" in inner:
        signs += within
        errors += _errors(inner)
        result = inner.get("value", inner.get("result", result if f == "acquire" else None))
    elif reads and fields.request() is fields:
        # The field `result` may have only a word for the outcome.
        word = "value" in fields and _is_word(result) and result not in written
        status = status_of(result) if word else None
        if status is not None and status is not Status.OTHER:
            signs.append((status, result))
            result = fields.get("value")
        elif "result" not in fields:
            result = fields.get("value")
    signs = _with_errors(signs, errors, reads=reads)
    if reads and not (inner.get("exists", True) and fields.get("exists") is not False):
        result = None
    version = next((it for it, _ in (inner.versions(), fields.versions()) if it is not None), None)
    if version == 0 and not reads:
        version = None  # A write creates at least version 1. This is the default of an empty field.
    blank = not signs and any(name in fields for name in ("status", "code", "ok"))
    return _Answer(call, f, result, signs, version, blank)


def _check_results(
    text: Text, answers: Sequence[_Answer], records: Sequence[Fields], written: Set[Value]
) -> None:
    """Raises FormatError if reads have a value but no result. It may be the expected value."""
    reads = [pair for pair in zip(answers, records, strict=True) if pair[0].f in WITHOUT_ARGUMENT]
    for answer, fields in reads if all(it.result is None for it, _ in reads) else ():
        value = freeze(fields.get("value"))
        if value is not None and value in written and answer.sign[0] is Status.SUCCESS:
            words = "all reads have an empty result, but this one has a value"
            raise text.error(answer.call.at, f"{words}. Move it to the result, or remove it")


def _errors(fields: Fields) -> Iterator[_Sign]:
    """What the error of an answer says about the outcome."""
    data = fields.get("error")
    if data is True:
        yield Status.ERROR, "error"
    elif data != 0 and (status := status_of(data)) is not None:
        yield Status.ERROR if status is Status.OTHER or data == 1 else status, data


def _with_errors(stated: list[_Sign], errors: list[_Sign], *, reads: bool) -> list[_Sign]:
    """Adds the errors to the outcome that other fields state. Their words never reverse it.

    An error can only cast doubt on a success, or show that a plain failure was a refusal.
    """
    failures = [word for it, word in stated if it in (Status.REFUSED, Status.FAILED, Status.ERROR)]
    # A flag does not count, because HTTP clients set `ok` to false for every 404.
    if reads and any(map(_is_word, failures)):
        stated = [it for it in stated if it[0] is not Status.MISSING]
    outcome = min((it for it, _ in stated), key=lambda it: it.value, default=Status.OTHER)
    if outcome is Status.OTHER:
        return errors + stated
    unsure = outcome is Status.SUCCESS or any(map(is_indefinite, failures))
    signs = []
    for status, word in errors:
        if status is Status.SUCCESS or (reads and status is Status.MISSING):
            continue
        signs.append((Status.ERROR if unsure or status is Status.UNKNOWN else status, word))
    return signs + stated


def _signs(fields: Fields, f: str) -> Iterator[_Sign]:
    """What each field of an answer says about the outcome, except its error."""
    for name in ("timedout", "exit", "status", "code", "ok", "changed"):
        if name not in fields or (status := status_of(data := fields.get(name))) is None:
            continue
        match name, data:
            case (("exit" | "code"), 0):
                yield Status.SUCCESS, data
            case "timedout", True:
                yield Status.ERROR, name
            case "timedout", _:
                pass  # This is false, or the time limit of the call.
            case (("exit" | "code"), 1):
                yield Status.ERROR, data
            case "changed", (False | 0):
                # A write of the value that is already there may change nothing, too.
                yield from (
                    [] if f in (*WITHOUT_ARGUMENT, "delete") else [(Status.ERROR, "unchanged")]
                )
            case "changed", _:
                yield Status.SUCCESS, data
            case _:
                yield status, data


def _compare(answers: Sequence[_Answer], written: Set[Value]) -> None:
    """Adds the signs that need the other answers of the same function.

    For example, a result of nil means nothing if all results are nil. If the others are ``OK``, the
    call was probably refused.
    """
    f = answers[0].f
    if any(it.signs and it.sign[0] is Status.SUCCESS for it in answers):
        for it in answers:
            it.signs += [(Status.ERROR, "nil")] if it.blank else []
    if f in WITHOUT_ARGUMENT:
        return
    results = [freeze(it.result) for it in answers if it.sign[0] is Status.SUCCESS]
    given = [it for it in results if it is not None]
    conditional = f in ("cas", "setnx", "acquire") or answers[0].call.condition is not None
    # The first fencing tokens can be 0 and 1, but in this order.
    flags = conditional and {*given} == {0, 1} and (f != "acquire" or given[0] == 1)
    codes = f not in ("increment", "add", "acquire") and _HTTP.issuperset(given)
    confirmed = conditional and any(given)
    # Beside OK or a count, any other word is an error.
    plain = f in ("increment", "decrement", "decr", "decrby", "delete") and not all(
        map(_is_word, given)
    )
    plain = plain or Status.SUCCESS in map(status_of, filter(_is_word, {*given} - written))
    found = f == "cas" and not flags and _returns_old_values(answers)
    for it in answers:
        result, argument = it.result, it.call.value
        sign: _Sign | None = None
        if it.sign[0] is not Status.SUCCESS:
            continue
        if isinstance(result, bool):
            unclear = f in ("write", "enqueue", "append") and result != argument
            sign = (Status.ERROR, result) if unclear and not result else None
        elif found and isinstance(argument, tuple):
            sign = None if freeze(result) == argument[0] else (Status.ERROR, MISMATCH)
        elif result is None:
            sign = (Status.ERROR, "nil") if confirmed else None
        elif flags or ((codes or _is_word(result)) and result not in written):
            status = status_of(result) or (Status.ERROR if conditional else Status.OTHER)
            sign = (
                None
                if status is Status.OTHER and not (plain and _is_word(result))
                else (status, result)
            )
        if sign is not None:
            it.signs.append(sign)
            it.result = None


def _is_word(result: object) -> bool:
    return isinstance(result, str) and any(map(str.isalpha, result))


def _returns_old_values(swaps: Sequence[_Answer]) -> bool:
    """Whether each compare-and-set returns the value that it found, as in processors."""
    pairs = [(it.call.value, freeze(it.result)) for it in swaps if it.result is not None]
    same = [isinstance(pair, tuple) and pair[:1] == (result,) for pair, result in pairs]
    return 4 * sum(same) >= len(same) and any(result not in (0, 1) for _, result in pairs)
