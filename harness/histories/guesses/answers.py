"""Finds the result and the outcome of operations that are not marked as ok, fail or info.

Most people record what their library returned: a status, an error, a flag or a number of rows. An
operation counts as successful only if none of them says otherwise. It counts as failed only after a
definite refusal.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence, Set
from dataclasses import dataclass
from functools import partial
from typing import Any

from harness.core.operations import MISMATCH
from harness.core.values import Record, Value, freeze
from harness.histories.assemble import EventError
from harness.histories.entry import Answer, Entry
from harness.histories.field_names import Fields
from harness.histories.guesses.function_names import usual_name
from harness.histories.guesses.outcomes import FINDS, WITHOUT_ARGUMENT, unanswered
from harness.histories.guesses.unknown_words import Unclear, unclear_words
from harness.histories.meanings import OUTCOMES, Meanings, option
from harness.histories.reading import Assumption, Doubt, Doubted, Reading
from harness.histories.reasons import Reason, reason_of
from harness.histories.statuses import (
    Status,
    is_error,
    is_indefinite,
    is_phrase,
    is_word,
    quoted,
    status_of,
)
from harness.histories.syntax.mapped import unknown_status

_HTTP = frozenset({200, 201, 204, 400, 404, 408, 409, 412, 429, 500, 502, 503, 504})
"""The usual codes of HTTP. If writes return only these numbers, they are no versions."""

_CHANGES = ("write", "cas", "delete", "add", "append", "enqueue")

_NIL = "an answer that says that there was no such key counts as a read of nil"

_Sign = tuple[Status, Any]
"""What a field says about the outcome, and its content."""


@dataclass(slots=True)
class _Answer:
    """What an operation returned. ``f`` is the usual name of its function."""

    call: Entry
    completion: Entry
    fields: Fields
    f: str
    result: Any
    signs: list[_Sign]
    blank: bool
    """Whether there is a field for the status, but it is empty."""
    inner: Fields | None
    """The fields within the result. None if there are none, which saves memory."""

    def words(self, written: Set[Value]) -> Iterator[Any]:
        """The contents of all fields that may tell the outcome, whether they decide it or not."""
        for fields in (self.fields, self.inner) if self.inner else (self.fields,):
            yield from (word for _, word in (*_signs(fields, self.f), *_errors(fields)))
        if is_word(result := self.fields.get("result")) and result not in written:
            yield result

    @property
    def sign(self) -> _Sign:
        """The sign that decides the outcome."""
        return min(self.signs, key=lambda it: it[0].value, default=(Status.SUCCESS, None))

    @property
    def succeeded(self) -> bool:
        """Whether no sign says otherwise."""
        return self.sign[0] is Status.SUCCESS


def unstated_outcomes(reading: Reading) -> Iterator[Assumption]:
    """Gives a type, a result and an error to each completion that states no outcome.

    Raises:
        EventError: a function never succeeded, unless an unknown status means success.
    """
    values = {it.call.value for it in reading.answers}
    documents = {frozenset(dict(it.items)) for it in values if isinstance(it, Record) and it.items}
    written = values.union(*(it for it in values if isinstance(it, tuple)))
    answers = [_answer(it, documents, written) for it in reading.answers]
    _check_results(answers, written)
    _add_failures(answers, written)
    alike: dict[tuple[str, bool], list[_Answer]] = {}
    for answer in answers:
        alike.setdefault((answer.f, answer.call.condition is None), []).append(answer)
    for group in alike.values():
        _apply(reading.meanings, group, written)  # The comparison must know the successes.
        _compare(group, written)
        for answer in group if group[0].f == "cas" else ():
            _add_comparison(answer)
        _apply(reading.meanings, group, written)
        others = [it for it in group if it.sign[0] is Status.OTHER]
        if len(others) > 1 and not any(it.succeeded for it in group):
            raise EventError(others[0].call, unknown_status(others[0].sign[1]))
    yield from _complete(answers, reading.meanings)
    yield from unclear_words(reading, _unclear(answers, written))


def _apply(meanings: Meanings, answers: Sequence[_Answer], written: Set[Value]) -> None:
    """A word that the user has explained decides the outcome. Only a success needs all signs."""
    for answer in answers if meanings else ():
        given = [
            (OUTCOMES[kind], word)
            for word in answer.words(written)
            if (kind := meanings.type_of(word)) in OUTCOMES
        ]
        if failures := [sign for sign in given if sign[0] is not Status.SUCCESS]:
            answer.signs = failures
        elif given:
            answer.signs = given + [sign for sign in answer.signs if not meanings.type_of(sign[1])]


def _unclear(answers: Sequence[_Answer], written: Set[Value]) -> Unclear:
    """The words that may stand for other outcomes than those that the completions now have."""
    found = Unclear([], [], [])
    for answer in answers:
        (status, word), result = answer.sign, answer.result
        if status is Status.OTHER:
            found.statuses.append(word)
        if answer.f in FINDS and answer.completion.type != "ok":
            words = answer.words(written)
            found.absences.extend(word for word in words if status_of(word) is Status.MISSING)
        is_unknown = is_word(result) and result not in written and status_of(result) is Status.OTHER
        if answer.f in _CHANGES and answer.succeeded and is_unknown:
            found.results.append(result)
    return found


def _add_failures(answers: Sequence[_Answer], written: Set[Value]) -> None:
    """Adds the signs of deletes that returned 0, and of reads that returned an error."""
    # If writes return 0 as well, it means that there was no error.
    counts = all(it.result != 0 for it in answers if it.f == "write")
    collects = any(it.f in ("add", "append") for it in answers)
    for it in answers:
        if counts and it.f == "delete" and it.result == 0 and it.succeeded:
            it.signs.append((Status.REFUSED, "nothing deleted"))
        if not collects and it.f in FINDS and is_error(it.result) and it.result not in written:
            it.signs.append((Status.ERROR, it.result))


def _add_comparison(answer: _Answer) -> None:
    """A ``cas`` that reports a failed comparison was refused, unless another sign contradicts."""
    failures = [word for status, word in answer.signs if status is not Status.SUCCESS]
    reasons = {reason_of(freeze(word)): word for word in failures}
    if Reason.OTHER in reasons:
        if answer.sign[0] is Status.REFUSED:
            answer.signs = [(Status.REFUSED, reasons[Reason.OTHER])]
    elif len(failures) == len(answer.signs) and answer.sign[0] is not Status.UNKNOWN:
        compared = reasons.get(Reason.VALUE) or reasons.get(Reason.VERSION)
        if answer.fields.get("changed") is False and len(failures) == 1:
            compared = MISMATCH
        if compared:
            answer.signs = [(Status.REFUSED, compared)]


def _complete(answers: Sequence[_Answer], meanings: Meanings) -> Iterator[Assumption]:
    """Writes the outcomes into the completions.

    The word ``fail`` is a definite refusal only if the file has another word for unknown outcomes.
    """
    types = {Status.SUCCESS: "ok", Status.MISSING: "fail", Status.REFUSED: "fail"}
    if any(it.sign[0] is Status.UNKNOWN for it in answers):
        types[Status.FAILED] = "fail"
    unclear: Counter[str] = Counter()
    phrased, nil = [], False
    for it in answers:
        (status, word), end = it.sign, it.completion
        refusals = (word for status, word in it.signs if types.get(status) == "fail")
        is_given = meanings.type_of(word) is not None
        if types.get(status) == "fail" and not is_given and all(map(is_phrase, refusals)):
            phrased.append(it)
        if status is Status.MISSING and it.f in FINDS:
            status, it.result, nil = Status.SUCCESS, "" if it.result == "" else None, True
        end.type, end.value = types.get(status, "info"), freeze(it.result)
        end.error = None if status in (Status.SUCCESS, Status.UNKNOWN) else freeze(word)
        if end.type == "info" and status is not Status.UNKNOWN and not is_given:
            unclear[str(word)] += 1
    if nil:
        yield Assumption("missing-as-nil", _NIL)
    if phrased:
        yield Assumption("phrases", other_reading=partial(_other_errors, phrased))
    for word, count in unclear.most_common(5):
        words = f"operations with the status {quoted(word)} may have taken effect: {count}"
        yield Assumption("unclear-status", words)


def _other_errors(answers: Sequence[_Answer], file: Doubted) -> Iterator[Doubt]:
    """A phrase within a longer message may be about something else than the key."""
    indexes = {it.call.index for it in answers}
    status, word = answers[0].sign
    meaning = "there was no such key" if status is Status.MISSING else "the call had no effect"
    stated = option(quoted(word), "missing" if status is Status.MISSING else "fail")
    advice = f"If it does, pass {stated}. Otherwise, pass {option(quoted(word), 'info')}."
    other = [unanswered(it) if it.index in indexes else it for it in file.history.operations]
    yield Doubt(f"the error “{quoted(word)}” means that {meaning}", advice, file.having(other))


def _answer(answer: Answer, documents: Set[frozenset[str]], written: Set[Value]) -> _Answer:
    """Reads one answer.

    Data may look like a status. So ``written`` has all written values, and ``documents`` has the
    names of the fields of each written map.
    """
    call, completion, fields = answer
    f, result = usual_name(call.f), fields.get("result")
    reads = f in WITHOUT_ARGUMENT
    stored = isinstance(result, dict) and any(names <= result.keys() for names in documents)
    inner = Fields({}) if stored else fields.answer(of_read=reads)
    result, signs = _result(f, fields, inner, written)
    if reads and not (inner.get("exists", True) and fields.get("exists") is not False):
        result = None
    version = next((it for it, _ in (inner.versions(), fields.versions()) if it is not None), None)
    # A write creates at least version 1. So 0 is the default of an empty field.
    if version is not None and (reads or version != 0):
        completion.version = freeze(version)
    blank = not signs and any(name in fields for name in ("status", "code", "ok"))
    within = inner if isinstance(fields.get("result"), dict) else None
    return _Answer(call, completion, fields, f, result, signs, blank, within)


def _result(f: str, fields: Fields, inner: Fields, written: Set[Value]) -> tuple[Any, list[_Sign]]:
    """Separates the result from the signs. ``inner`` are the fields within the result."""
    result, reads = fields.get("result"), f in WITHOUT_ARGUMENT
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
        word = "value" in fields and is_word(result) and result not in written
        status = status_of(result) if word else None
        if status is not None and status is not Status.OTHER:
            signs.append((status, result))
            result = fields.get("value")
        elif "result" not in fields:
            result = fields.get("value")
    return result, _with_errors(signs, errors, reads=reads)


def _check_results(answers: Sequence[_Answer], written: Set[Value]) -> None:
    """Raises EventError if reads have a value but no result. It may be the expected value."""
    reads = [it for it in answers if it.f in WITHOUT_ARGUMENT]
    for read in reads if all(it.result is None for it in reads) else ():
        value = freeze(read.fields.get("value"))
        if value is not None and value in written and read.succeeded:
            words = "all reads have an empty result, but this one has a value"
            raise EventError(read.call, f"{words}. Move it to the result, or remove it")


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
    if reads and any(map(is_word, failures)):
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
            case (("exit" | "code"), (0 | 1)):
                yield Status.ERROR if data else Status.SUCCESS, data
            case "status", 0 if data is not False:
                yield Status.OTHER, data  # It may be an exit code, or a flag.
            case "timedout", True:
                yield Status.ERROR, name
            case "timedout", _:
                pass  # This is false, or the time limit of the call.
            case "changed", (False | 0):
                # A write of the value that is already there may change nothing, too.
                if f not in (*WITHOUT_ARGUMENT, "delete"):
                    yield Status.ERROR, "unchanged"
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
    if any(it.signs and it.succeeded for it in answers):
        for it in answers:
            it.signs += [(Status.ERROR, "nil")] if it.blank else []
    if f in WITHOUT_ARGUMENT:
        return
    habits = _Habits(answers, written)
    for it in answers:
        if it.succeeded and (sign := habits.sign(it)) is not None:
            it.signs.append(sign)
            it.result = None


class _Habits:
    """What the successful calls of one function that changes something usually return."""

    def __init__(self, answers: Sequence[_Answer], written: Set[Value]) -> None:
        f, self.written = answers[0].f, written
        given = [freeze(it.result) for it in answers if it.succeeded and it.result is not None]
        self.conditional = f in ("cas", "setnx", "acquire") or answers[0].call.condition is not None
        # The first fencing tokens can be 0 and 1, but in this order.
        self.flags = self.conditional and {*given} == {0, 1} and (f != "acquire" or given[0] == 1)
        self.codes = f not in ("increment", "add", "acquire") and _HTTP.issuperset(given)
        self.confirms = self.conditional and any(given)
        self.old_values = f == "cas" and not self.flags and _returns_old_values(answers)
        # Beside OK or a count, any other word is an error.
        counts = f in ("increment", "decrement", "decr", "decrby", "delete")
        says_ok = Status.SUCCESS in map(status_of, filter(is_word, {*given} - written))
        self.strict = says_ok or (counts and not all(map(is_word, given)))

    def sign(self, answer: _Answer) -> _Sign | None:
        """What the result of one call says about its outcome."""
        result, argument = answer.result, answer.call.value
        if isinstance(result, bool):
            unclear = answer.f in ("write", "enqueue", "append") and result != argument
            return (Status.ERROR, result) if unclear and not result else None
        if self.old_values and isinstance(argument, tuple):
            return None if (freeze(result),) == argument[:1] else (Status.ERROR, MISMATCH)
        if result is None:
            return (Status.ERROR, "nil") if self.confirms else None
        if self.flags or ((self.codes or is_word(result)) and result not in self.written):
            status = status_of(result) or (Status.ERROR if self.conditional else Status.OTHER)
            if status is not Status.OTHER or (self.strict and is_word(result)):
                return status, result
        return None


def _returns_old_values(swaps: Sequence[_Answer]) -> bool:
    """Whether each compare-and-set returns the value that it found, as in processors."""
    pairs = [(it.call.value, freeze(it.result)) for it in swaps if it.result is not None]
    same = [isinstance(pair, tuple) and pair[:1] == (result,) for pair, result in pairs]
    return 4 * sum(same) >= len(same) and any(result not in (0, 1) for _, result in pairs)
