"""Finds the outcome of operations that are not marked as ok, fail or info.

Most people record what their library returned: a status, an error, a flag or a number of rows. An
operation counts as successful only if none of them says otherwise. It counts as failed only after a
definite refusal. Operations whose answers are alike get one decision together.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from harness.columns.arrays import Numbers, grouped, in_order_of_appearance, numbers
from harness.columns.codes import ABSENT, FALSE, NIL, TRUE, of_integers
from harness.columns.lazy import np
from harness.core.operations import MISMATCH
from harness.core.transactions import TXN
from harness.core.values import Record
from harness.histories.meaning import word_questions
from harness.histories.meaning.answers import reads, written_values
from harness.histories.meaning.calls import FAIL, INFO, OK, UNSTATED, Calls, Question, is_among
from harness.histories.meaning.fields import Sign, is_given, last_name
from harness.histories.meanings import IGNORE, OUTCOMES, Meanings, option
from harness.histories.names import FINDS, WITHOUT_ARGUMENT, usual_name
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
from harness.histories.syntax.tree import first_given

_HTTP = frozenset({200, 201, 204, 400, 404, 408, 409, 412, 429, 500, 502, 503, 504})
"""The usual codes of HTTP. If writes return only these numbers, they are no versions."""
_CHANGES = ("write", "cas", "delete", "add", "append", "enqueue")
_FLAGS = ("ok", "changed")
_DATA = object()
"""Stands for each result that can be no status."""
_NAMED = 5
_OF_SWAPS = "cas.result"
"""The name by which ``--map`` explains what a compare-and-set returns."""


class _Said(NamedTuple):
    """What a field says about the outcome, and its content."""

    status: Status
    word: Any


@dataclass(slots=True)
class _Answer:
    """What some operations returned. ``f`` is the usual name of their function.

    Attributes:
        stated: the outcome by the type of the completion.
        given: the fields that are not nil, with their contents.
        result: the result if it may be a status, or else :data:`_DATA`.
        is_written, is_expected: whether some call has written the result, and whether this one
            expected it.
        replacement: what takes the place of the result, if that is only a status.
    """

    f: str
    stated: int
    is_conditional: bool
    has_end: bool
    given: list[tuple[Sign, Any]]
    result: Any
    is_written: bool
    is_expected: bool
    count: int
    said: list[_Said] = field(default_factory=list)
    replacement: str = ""

    @property
    def decisive(self) -> _Said:
        """What decides the outcome."""
        return min(
            self.said, key=lambda said: said.status.value, default=_Said(Status.SUCCESS, None)
        )

    @property
    def succeeded(self) -> bool:
        """Whether no field says otherwise."""
        return self.decisive.status is Status.SUCCESS

    @property
    def has_word(self) -> bool:
        """Whether the result is a word that no call has written."""
        return is_word(self.result) and not self.is_written

    def words(self) -> Iterator[Any]:
        """All that may tell the outcome, whether it decides it or not."""
        for sign, data in self.given:
            yield from (word for _, word in _said_by(sign, data, self.f))
        yield from (word for _, word in self.said)
        if self.has_word:
            yield self.result


def decide_outcomes(calls: Calls, signs: Sequence[Sign]) -> None:
    """Gives each operation its outcome, its error and its result.

    The type of an event is its outcome. Its other signs count only if the user has explained them,
    or if they say that nothing was changed or found.

    Raises:
        FormatError: a function never succeeded, unless an unknown status means success.
    """
    signs = [sign for sign in (_counting(calls, sign) for sign in signs) if is_given(sign.codes)]
    for sign in signs:
        _name_if_unused(calls, sign)
    if not signs and not (calls.outcome == UNSTATED).any():
        return
    # A write creates at least version 1. So 0 is the default of an empty field.
    is_default = (calls.outcome == UNSTATED) & (calls.version == 0) & ~reads(calls)
    calls.version = np.where(is_default, NIL, calls.version)
    answers, groups = _answers(calls, signs)
    alike: dict[tuple[str, bool], list[_Answer]] = {}
    writes_return_zero = any(answer.f == "write" and answer.result == 0 for answer in answers)
    for answer in answers:
        _read_fields(answer)
        if answer.stated == UNSTATED:
            _read_result(answer, calls, counts_deletes=not writes_return_zero)
            alike.setdefault((answer.f, answer.is_conditional), []).append(answer)
    for answer in answers:
        _apply(calls.meanings, answer)  # The comparison must know the successes.
    for group in alike.values():
        _add_missing_signs(calls, group)
        _compare_results(calls, group)
    for answer in answers:
        if answer.f == "cas":
            _add_comparison(answer)
        _apply(calls.meanings, answer)
    for group in alike.values():
        unknown = [answer for answer in group if answer.decisive.status is Status.OTHER]
        if unknown and not any(one.succeeded for one in group):
            first = np.argmax(groups == answers.index(unknown[0]))
            words = [one.decisive.word for one in answers if one.decisive.status is Status.OTHER]
            raise calls.refusal(first, word_questions.unknown_statuses(calls, words))
    _complete(calls, answers, groups)


def _counting(calls: Calls, sign: Sign) -> Sign:
    """A sign without its values in the events whose type decides. These are kept elsewhere."""
    counts = calls.outcome == UNSTATED
    if sign.is_mapped or sign.role in ("changed", "exists"):
        counts = calls.outcome != INFO
    elif calls.meanings and sign.role != "error":
        counts |= calls.tree.where(sign.codes, calls.meanings.type_of)
    others = np.where(counts, NIL, sign.codes)
    if sign.role == "error":
        calls.error = first_given(calls.error, others)
    else:
        calls.answers[sign.name] = others
    return sign._replace(codes=calls.tree.frozen(np.where(counts, sign.codes, NIL)))


def _name_if_unused(calls: Calls, sign: Sign) -> None:
    """No check judges whether a change has found its key."""
    if sign.role in ("exists", "changed"):
        functions = map(str, calls.tree.distinct(calls.f[(sign.codes != NIL) & ~reads(calls)]))
        for f in (f for f in functions if sign.role == "exists" or usual_name(f) == "delete"):
            calls.assume("unjudged-results", f"the field {sign.name} of {f} is not judged")


def _answers(calls: Calls, signs: Sequence[Sign]) -> tuple[list[_Answer], Numbers]:
    """The different answers, and the place of each operation's among them."""
    tree, result = calls.tree, calls.result
    is_read = reads(calls)
    is_written = is_among(result, written_values(calls))
    is_code = ~is_read & np.isin(result, [*of_integers(numbers({*_HTTP, 0, 1})), FALSE, TRUE])
    # The reads of a text to which calls append are all different, and none was written.
    collects = not {"add", "append"}.isdisjoint(map(usual_name, calls.functions()))
    is_text = tree.are_texts(result) & ~is_written & ~(is_read & collects & (calls.beside == NIL))
    is_text[is_text] = tree.where(result[is_text], lambda text: not text or is_word(text))
    word = np.where(is_code | is_text | (result == NIL), result, ABSENT)
    is_expected = calls.of(lambda f: usual_name(f) == "cas") & (result != NIL)
    rows = np.flatnonzero(is_expected)
    is_expected[rows] = tree.frozen(result[rows]) == tree.frozen(tree.item(calls.argument[rows], 0))
    is_expected |= (result == FALSE) & (calls.argument == FALSE)
    flags = np.stack((calls.condition != NIL, calls.end != NIL, is_written, is_expected), axis=1)
    packed = np.packbits(flags, axis=1).ravel().astype(np.int64)
    together = grouped(calls.f, calls.outcome, packed, word, *(sign.codes for sign in signs))[0]
    groups, first = in_order_of_appearance(together)
    value = tree.codes.value
    answers = []
    for row, count in zip(first.tolist(), np.bincount(groups).tolist(), strict=True):
        is_conditional, has_end, written, expected = flags[row].tolist()
        answer = _Answer(
            f=usual_name(str(value(int(calls.f[row])))),
            stated=int(calls.outcome[row]),
            is_conditional=is_conditional,
            has_end=has_end or not calls.are_records,
            given=[(sign, value(int(sign.codes[row]))) for sign in signs if sign.codes[row] != NIL],
            result=_DATA if word[row] == ABSENT else value(int(word[row])),
            is_written=written,
            is_expected=expected,
            count=count,
        )
        answers.append(answer)
    return answers, groups


def _said_by(sign: Sign, data: Any, f: str) -> Iterator[_Said]:
    """What one field says about the outcome."""
    name = last_name(sign.name)
    is_empty_object = isinstance(data, Record) and not data.items
    if (status := status_of("{}" if is_empty_object else data)) is None:
        return
    match sign.role, data:
        case "error", True if data is True:
            yield _Said(Status.ERROR, "error")
        case "error", _:
            if data != 0:
                yield _Said(Status.ERROR if status is Status.OTHER or data == 1 else status, data)
        case (("exit" | "code"), (0 | 1)):
            yield _Said(Status.ERROR if data else Status.SUCCESS, data)
        case "status", 0 if data is not False:
            yield _Said(Status.OTHER, data)  # It may be an exit code, or a flag.
        case "timedout", _:
            if data is True:  # A number is the time limit of the call.
                yield _Said(Status.ERROR, "timedout")
        case "exists", _:
            pass
        case (("unknown" | "info" | "fail" | "missing"), _):
            if data:
                yield _Said(OUTCOMES.get(sign.role.replace("info", ""), Status.UNKNOWN), name)
        case "changed", (False | 0):
            # A write of the value that is already there may change nothing, too.
            if f not in (*WITHOUT_ARGUMENT, "delete"):
                yield _Said(Status.ERROR, "unchanged")
        case "changed", _:
            yield _Said(Status.SUCCESS, data)
        case _:
            yield _Said(status, data)


def _read_fields(answer: _Answer) -> None:
    """An error can only cast doubt on a success, or show that a plain failure was a refusal."""
    is_read = answer.f in WITHOUT_ARGUMENT
    stated: list[_Said] = []
    errors: list[_Said] = []
    for sign, data in answer.given:
        (errors if sign.role == "error" else stated).extend(_said_by(sign, data, answer.f))
        if sign.role == "exists" and is_read and data in (False, 0):
            answer.replacement = "nil"
    failed = (Status.REFUSED, Status.FAILED, Status.ERROR)
    failures = [word for status, word in stated if status in failed]
    # A flag does not count, because HTTP clients set `ok` to false for every 404.
    if is_read and any(map(is_word, failures)):
        stated = [said for said in stated if said.status is not Status.MISSING]
    outcome = min((said.status for said in stated), key=lambda one: one.value, default=Status.OTHER)
    if outcome is not Status.OTHER:
        is_unsure = outcome is Status.SUCCESS or any(map(is_indefinite, failures))
        errors = [
            _Said(Status.ERROR if is_unsure or status is Status.UNKNOWN else status, word)
            for status, word in errors
            if status is not Status.SUCCESS and not (is_read and status is Status.MISSING)
        ]
    answer.said = errors + stated


def _read_result(answer: _Answer, calls: Calls, *, counts_deletes: bool) -> None:
    """Adds what the result of a read or a delete says. If writes return 0, that is no count."""
    if answer.f == "delete" and counts_deletes and answer.result == 0 and answer.succeeded:
        answer.said.append(_Said(Status.REFUSED, "nothing deleted"))
    if answer.f not in WITHOUT_ARGUMENT or not answer.has_word:
        return
    status = calls.meanings.status_of(answer.result)
    if status is Status.MISSING and not answer.succeeded:
        return
    if status not in (None, Status.OTHER) and (answer.f in FINDS or is_error(answer.result)):
        answer.said.append(_Said(status, answer.result))
        answer.replacement = answer.replacement or "beside"


def _apply(meanings: Meanings, answer: _Answer) -> None:
    """A word that the user has explained decides the outcome. Only a success needs all signs."""
    if not meanings:
        return
    kinds = ((meanings.type_of(word), word) for word in answer.words())
    given = [_Said(OUTCOMES[kind], word) for kind, word in kinds if kind in OUTCOMES]
    if any(said.word == MISMATCH for said in answer.said):
        return
    if failures := [said for said in given if said.status is not Status.SUCCESS]:
        answer.said = failures
    elif given:
        answer.said = given + [said for said in answer.said if not meanings.type_of(said.word)]


def _add_missing_signs(calls: Calls, answers: Sequence[_Answer]) -> None:
    """If the other calls of a function report their success, one without a sign may have failed.

    A flag that is never false may be left out in place of false, as Go does.
    """
    proofs = (sign for one in answers if one.said and one.succeeded for sign, _ in one.given)
    proof = next((sign for sign in proofs if sign.role in ("status", "code", *_FLAGS)), None)
    silent = [answer for answer in answers if not answer.said and answer.has_end]
    if proof is None or not silent:
        return
    word = f"no {last_name(proof.name)}"
    for answer in silent:
        is_refused = calls.meanings.type_of(word) == "fail" and answer.f == "cas"
        answer.said.append(
            _Said(Status.REFUSED, MISMATCH) if is_refused else _Said(Status.ERROR, word)
        )
        _apply(calls.meanings, answer)
    is_omitted = proof.role in _FLAGS and np.isin(proof.codes, (NIL, TRUE)).all()
    if is_omitted and answers[0].f not in WITHOUT_ARGUMENT and not calls.meanings.type_of(word):
        word_questions.ask_about_missing_flag(calls, word)


def _compare_results(calls: Calls, answers: Sequence[_Answer]) -> None:
    """Adds what the results of changes say beside the other results of the same function.

    For example, a result of nil means nothing if all results are nil. If the others are ``OK``, the
    call was probably refused.
    """
    f = answers[0].f
    if f in WITHOUT_ARGUMENT:
        return
    done = [answer for answer in answers if answer.succeeded]
    given = [answer.result for answer in done if answer.result is not None]
    is_conditional = f in ("cas", "setnx", "acquire") or answers[0].is_conditional
    are_flags = is_conditional and {*given} == {0, 1}
    are_codes = f not in ("increment", "add", "acquire") and _HTTP.issuperset(given)
    are_old_values = f == "cas" and _returns_old_values(calls, done)
    # Beside OK or a count, any other word is an error.
    counts = f in ("increment", "decrement", "decr", "decrby", "delete")
    is_strict = any(one.has_word and status_of(one.result) is Status.SUCCESS for one in done) or (
        counts and not all(map(is_word, given))
    )

    def said(answer: _Answer) -> _Said | None:
        result = answer.result
        if isinstance(result, bool):
            is_unclear = f in ("write", "enqueue", "append", TXN) and not answer.is_expected
            return _Said(Status.ERROR, result) if is_unclear and not result else None
        if are_old_values:
            return None if answer.is_expected else _Said(Status.ERROR, MISMATCH)
        if result is None:
            return _Said(Status.ERROR, "nil") if is_conditional and any(given) else None
        if are_flags or ((are_codes or is_word(result)) and not answer.is_written):
            status = status_of(result) or (Status.ERROR if is_conditional else Status.OTHER)
            if status is not Status.OTHER or (is_strict and is_word(result)):
                return _Said(status, result)
        return None

    for answer in done:
        if (found := said(answer)) is not None:
            answer.said.append(found)
            answer.replacement = "nil"


def _returns_old_values(calls: Calls, swaps: Iterable[_Answer]) -> bool:
    """Whether the user says that each compare-and-set returns the value that it found.

    The user is asked if this would explain a violation.
    """
    meaning = calls.meanings.fields.get(_OF_SWAPS)
    if meaning is None and any(swap.result is _DATA and not swap.is_expected for swap in swaps):
        tried = {_OF_SWAPS: "expected"}
        advice = f"If it is, pass {option(tried)}."
        assumption = "the result of a cas is not the value that it found"
        calls.ask("violation", Question(assumption, advice, tried, {_OF_SWAPS: IGNORE}, True))
    return meaning == "expected"


def _add_comparison(answer: _Answer) -> None:
    """A ``cas`` that reports a failed comparison was refused, unless another sign contradicts."""
    failures = [word for status, word in answer.said if status is not Status.SUCCESS]
    reasons = {reason_of(word): word for word in failures}
    if Reason.OTHER in reasons:
        if answer.decisive.status is Status.REFUSED:
            answer.said = [_Said(Status.REFUSED, reasons[Reason.OTHER])]
    elif len(failures) == len(answer.said) and answer.decisive.status is not Status.UNKNOWN:
        compared = reasons.get(Reason.VALUE) or reasons.get(Reason.VERSION)
        is_unswapped = any(sign.role == "changed" and data is False for sign, data in answer.given)
        if is_unswapped and len(failures) == 1:
            compared = MISMATCH
        if compared:
            answer.said = [_Said(Status.REFUSED, compared)]


def _complete(calls: Calls, answers: Sequence[_Answer], groups: Numbers) -> None:
    """Writes the decisions into the columns, and asks about the words that may mean otherwise.

    The word ``fail`` is a definite refusal only if the file has another word for unknown outcomes.
    """
    known = {Status.SUCCESS: OK, Status.MISSING: FAIL, Status.REFUSED: FAIL}
    if any(answer.decisive.status is Status.UNKNOWN for answer in answers):
        known[Status.FAILED] = FAIL
    outcomes, errors = [], []
    unclear: Counter[str] = Counter()
    words = word_questions.Words()
    for answer in answers:
        status, word = answer.decisive
        is_given = calls.meanings.type_of(word) is not None
        outcome = known.get(status, INFO)
        refusals = [said.word for said in answer.said if known.get(said.status) == FAIL]
        if outcome == FAIL and not is_given and all(map(is_phrase, refusals)):
            words.phrases[word] = "missing" if status is Status.MISSING else "fail"
        if status is Status.MISSING and answer.f in FINDS:
            outcome, word = OK, None
            answer.replacement = answer.replacement if answer.result == "" else "nil"
            words.has_absences = True
        elif answer.stated == FAIL:
            is_open = (
                status is Status.UNKNOWN or is_indefinite(word) or (is_given and outcome == INFO)
            )
            outcome = INFO if is_open else FAIL
        elif answer.stated == INFO:
            outcome = INFO
        elif status is Status.OTHER:
            words.statuses.append(word)
        if outcome == INFO and status not in (Status.UNKNOWN, Status.SUCCESS) and not is_given:
            unclear[str(word)] += answer.count
        if answer.f in FINDS and outcome != OK:
            words.absences += (one for one in answer.words() if status_of(one) is Status.MISSING)
        is_new = answer.has_word and status_of(answer.result) is Status.OTHER
        if answer.f in _CHANGES and answer.stated == UNSTATED and outcome == OK and is_new:
            words.results.append(answer.result)
        outcomes.append(outcome)
        errors.append(None if status in (Status.SUCCESS, Status.UNKNOWN) else word)
    had_answer = np.isin(calls.outcome, (OK, UNSTATED))
    calls.outcome = numbers(outcomes)[groups]
    calls.result = np.where(had_answer & (calls.outcome == INFO), NIL, calls.result)
    calls.error = first_given(calls.tree.codes.encode(errors)[groups], calls.error)
    for replacement, codes in (("nil", NIL), ("beside", calls.beside)):
        is_replaced = np.array([answer.replacement == replacement for answer in answers])[groups]
        calls.result = np.where(is_replaced, codes, calls.result)
    for word, count in sorted(unclear.items())[:_NAMED]:
        text = f"operations with the status {quoted(word)} may have taken effect: {count}"
        calls.assume("unclear-status", text)
    word_questions.ask_about_words(calls, words)
