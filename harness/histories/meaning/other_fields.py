"""The fields without a role. A warning names them all.

In a home-made file, such a field may have a role that its name does not show. If its values allow
that, the file is read again with the ``--map`` that gives it this role. If the verdict then
changes, the user is asked.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial

from harness.columns.arrays import Flags, Numbers, grouped, ranked
from harness.columns.codes import FALSE, NIL, TRUE, as_integers, is_integer
from harness.columns.lazy import np
from harness.core.history.logs import POLL
from harness.core.operations import History
from harness.core.transactions import TXN
from harness.core.values import Value, show
from harness.core.wording import counted
from harness.histories.meaning.answers import written_values
from harness.histories.meaning.calls import FAIL, OK, Calls, Question, is_among
from harness.histories.meaning.fields import Columns, Fields, as_keys, is_given, last_name, leaves
from harness.histories.meaning.order import grows_in_calls
from harness.histories.meanings import IGNORE, as_word, option
from harness.histories.names import COUNTING, FINDS, is_unimportant, plain_name, usual_name
from harness.histories.reading import Assumption, Doubt
from harness.histories.reasons import Reason, reason_of
from harness.histories.statuses import Status, is_indefinite, is_word, quoted, status_of
from harness.histories.syntax.tree import MAP, SCALAR, first_given

_NAMED = 20
"""A warning names at most this number of fields, and an option at most this number of words."""
_OBJECTS = "path url uri id pk name object item register account doc document resource lock counter"
"""Names of fields that are the key, if there is no other."""
_WRITING = ("write", "enqueue", "append", TXN)


def open_other_fields(calls: Calls, fields: Fields) -> None:
    """Keeps the fields that have a value and no meaning. In a home-made file, maps are opened."""

    def unexplained(columns: Columns) -> Columns:
        found = leaves(calls.tree, columns) if calls.is_home_made else columns.items()
        return {
            name: codes
            for name, codes in found
            if is_given(codes) and not fields.is_explained(name)
        }

    calls.requests, calls.answers = unexplained(calls.requests), unexplained(calls.answers)


def name_unjudged(calls: Calls) -> None:
    """Warns of the lines and the fields that are not judged."""
    if lines := calls.records.left_out + calls.left_out:
        words = f"{counted(len(lines), 'line')} without an operation left out"
        calls.assume("other-lines", f"{words}, the first is line {min(lines)}")
    if names := sorted({*calls.requests, *calls.answers}):
        more = f" and {len(names) - _NAMED} more" if len(names) > _NAMED else ""
        calls.assume(
            "unread-fields", f"these fields are not judged: {', '.join(names[:_NAMED])}{more}"
        )


def _values(calls: Calls) -> Iterator[tuple[str, Numbers]]:
    """Each field that may matter, with its value in each operation."""
    for name in {**calls.requests, **calls.answers}:
        if not is_unimportant(name):
            sides = (side[name] for side in (calls.answers, calls.requests) if name in side)
            yield name, first_given(*sides)


def take_key(calls: Calls) -> None:
    """In a file without keys, a field like ``account`` is the key if reads and writes share it."""
    if is_given(calls.key):
        return
    for name, codes in _values(calls):
        is_named = plain_name(last_name(name)).removesuffix("name") in ("", *_OBJECTS.split())
        if (
            is_named
            and (codes != NIL).all()
            and _looks_like_key(calls, keys := as_keys(calls.tree, codes))
        ):
            calls.key = keys
            calls.requests.pop(name, None)
            calls.answers.pop(name, None)
            calls.assume("field-as-key", f"the field {name} counts as the key")
            advice = f"If it is not, pass {option({name: IGNORE})}."
            question = Question(
                f"the field {name} is the key", advice, {name: IGNORE}, {name: "key"}, True
            )
            calls.ask("violation", question)
            return


def require_values(calls: Calls) -> None:
    """Raises FormatError if no write has a value. It is probably in one of the other fields."""
    writes = calls.of(lambda f: usual_name(f) in _WRITING)
    if not (writes & (calls.outcome == OK)).any() or is_given(calls.argument[writes]):
        return
    first = writes.argmax()
    results = calls.tree.frozen(calls.result[~writes])
    scores = {
        name: (
            is_among(calls.tree.frozen(codes[writes]), results).sum(),
            (codes[~writes] == NIL).sum(),
        )
        for name, codes in _values(calls)
        if codes[first] != NIL
    }
    if calls.f[first] == calls.code(TXN):
        example = '[["r", "x", 1], ["w", "y", 2]]'
        raise calls.refusal(
            first, f"the transactions have no steps. Write them as `value`: {example}"
        )
    advice = "Record it as the field `value`"
    if scores:
        name = max(scores, key=scores.__getitem__)
        meanings = {name: "value"}
        advice = f"If it is in {name}, pass {option(meanings)}"
    raise calls.refusal(first, f"the writes have no value. {advice}")


def ask_about_fields(calls: Calls) -> None:
    """The verdict must be the same if a field has a role that its values allow."""
    if any(_values(calls)):
        asking = Assumption(
            "other-fields", "", partial(_after_violation, calls), partial(_after_pass, calls)
        )
        calls.assumptions.append(asking)


def _question(
    name: str, role: str, tried: Mapping[str, str] | None = None, *, unlikely: bool
) -> Question:
    tried = tried or {name: role}
    advice = f"If it is, pass {option(tried)}."
    return Question(f"the field {name} is not the {role}", advice, tried, {name: IGNORE}, unlikely)


def _after_pass(calls: Calls, _: History) -> Iterator[Doubt]:
    tree = calls.tree
    is_done = calls.outcome == OK
    is_silent = calls.of(lambda f: usual_name(f) == "cas") & (calls.outcome == FAIL)
    is_silent &= tree.where(calls.error, lambda error: reason_of(error) is Reason.UNCLEAR)
    for name, codes in _values(calls):
        questions = [*_vacancies(calls, name, codes)]
        # In a file with keys, any label would be in doubt.
        if not _has_keys(calls) and _looks_like_key(calls, codes):
            questions.append(_question(name, "key", unlikely=False))
        is_refusal = status_of(last_name(name)) in (Status.REFUSED, Status.FAILED)
        if is_refusal and _is_flag(codes) and (codes[is_done] == TRUE).any():
            questions.append(_question(name, "outcome", {name: "fail"}, unlikely=True))
        errors = tree.distinct(codes[is_silent & (codes != NIL)])
        if any(reason_of(error) is Reason.VALUE for error in errors):
            questions.append(_question(name, "error", unlikely=True))
        given = codes != NIL
        if (
            name not in calls.requests
            and (calls.of(COUNTING.fullmatch) & is_integer(codes))[given].all()
        ):
            questions.append(_question(name, "result", unlikely=True))
        for question in questions:
            yield from question.doubts(calls.again)


def _after_violation(calls: Calls, _: History) -> Iterator[Doubt]:
    is_read = calls.of(lambda f: usual_name(f) in (*FINDS, POLL))
    has_results = is_given(calls.result[is_read])
    likeliest: dict[str, Question] = {}
    for name, codes in _values(calls):
        answers = _answers(calls, name)
        is_only_answer = not (has_results or is_given(answers[~is_read]))
        if is_only_answer and is_given(answers[calls.outcome == OK]):
            # The results may be there in any encoding, so no other reading can rule this out.
            asked = _question(name, "result", unlikely=False)
            yield Doubt(asked.assumption, asked.advice, None, confirmed_by=asked.confirmed_by)
            continue
        questions = [*_vacancies(calls, name, codes)]
        if not is_given(calls.argument) and not is_given(codes[is_read]):
            questions.append(_question(name, "value", unlikely=True))
        if _may_be_results(calls, answers, is_read):
            questions.append(_question(name, "result", unlikely=True))
        elif tried := _as_outcome(calls, name, answers, is_read):
            questions.append(_question(name, "outcome", tried, unlikely=False))
        is_counter = _has_keys(calls) and _counts_calls(calls, codes)
        if _is_shared(calls, codes) and not (is_counter or _has_statuses(calls, codes)):
            place = len(questions) if _has_keys(calls) else 0
            questions.insert(place, _question(name, "key", unlikely=True))
        for question in questions:
            likeliest.setdefault(name, question)
            yield from question.doubts(calls.again)
    if len(likeliest) > 1:
        tried = dict(pair for question in likeliest.values() for pair in question.tried.items())
        assumption = f"the fields {' and '.join(likeliest)} mean nothing"
        advice = f"If they do, name their meanings, as in {option(tried)}."
        together = Question(assumption, advice, tried, dict.fromkeys(likeliest, IGNORE), True)
        yield from together.doubts(calls.again)


def _answers(calls: Calls, name: str) -> Numbers:
    """The values of a field in the answers. What a call already has is no answer."""
    nothing = np.full(len(calls), NIL)
    answers, requests = (
        calls.tree.frozen(side.get(name, nothing)) for side in (calls.answers, calls.requests)
    )
    return np.where(answers == requests, NIL, answers)


def _vacancies(calls: Calls, name: str, codes: Numbers) -> Iterator[Question]:
    """A field may be the process or the time, if the file has none."""
    has_no_process = any(one.id in ("no-processes", "nameless") for one in calls.assumptions)
    if has_no_process and (codes != NIL).all() and (calls.tree.kinds(codes) == SCALAR).all():
        yield _question(name, "process", unlikely=True)
    is_in_both = name in calls.requests and name in calls.answers
    if not calls.timed and is_in_both and grows_in_calls(calls, name, name):
        # Counters of lines begin with the same number in each process.
        earlier, later = calls.successions()
        firsts = np.delete(calls.requests[name], later)
        if len(calls.tree.distinct(firsts)) > 1 or not len(earlier):
            yield _question(name, "time", unlikely=True)


def _has_keys(calls: Calls) -> bool:
    return is_given(calls.key) or TXN in calls.functions()


def _is_shared(calls: Calls, codes: Numbers) -> bool:
    """Whether a field can name the objects, because different functions share a value.

    Ids of requests cannot.
    """
    done = calls.outcome == OK
    if (codes[done] == NIL).any() or (calls.tree.kinds(codes) == MAP).any():
        return False
    values, count = ranked(calls.tree.frozen(codes[done]))
    return 1 < count < grouped(values, calls.f[done])[1]


def _counts_calls(calls: Calls, codes: Numbers) -> bool:
    """Whether a field grows with each call of a process."""
    earlier, later = calls.successions()
    grows = as_integers(codes[later]) > as_integers(codes[earlier])
    return bool(len(earlier) and is_integer(codes).all() and grows.all())


def _looks_like_key(calls: Calls, codes: Numbers) -> bool:
    """Whether a field is shared, and each read that found data has the value of some change."""
    if not _is_shared(calls, codes) or _counts_calls(calls, codes):
        return False
    tree, is_read = calls.tree, calls.of(lambda f: usual_name(f) in FINDS)
    is_blank = np.isin(calls.result, (NIL, 0, calls.code(""))) | (tree.sizes(calls.result) == 0)
    keys = tree.frozen(codes)
    return bool(is_among(keys[is_read & ~is_blank], keys[~is_read]).all())


def _has_statuses(calls: Calls, codes: Numbers) -> bool:
    """Whether a field has flags, or a usual word for a success."""
    return _is_flag(codes) or any(
        _says(word, Status.SUCCESS) for word in calls.tree.distinct(codes)
    )


def _is_flag(codes: Numbers) -> bool:
    return bool(np.isin(codes, (NIL, FALSE, TRUE)).all())


def _may_be_results(calls: Calls, answers: Numbers, is_read: Flags) -> bool:
    """Whether the answers of reads have data in a field: written values, or lists."""
    given = answers[(is_read | (calls.f == calls.code(TXN))) & (answers != NIL)]
    is_list = calls.tree.where(given, lambda value: isinstance(value, tuple))
    return bool(len(given)) and bool(
        (is_among(given, calls.tree.frozen(written_values(calls))) | is_list).all()
    )


def _as_outcome(calls: Calls, name: str, answers: Numbers, is_read: Flags) -> dict[str, str]:
    """The meanings with which a field is the outcome. Empty if its values cannot be that.

    The value for a success is a usual word, or the one that all reads with data have. The changes
    must use it too, unless another value is a usual word for a failure.
    """
    tree = calls.tree
    is_done = calls.outcome == OK
    failed = tree.distinct(answers[calls.outcome == FAIL])
    if _is_flag(answers) and True in failed:
        return {name: "info"}
    if any(
        is_word(word) and (is_indefinite(word) or status_of(word) is Status.UNKNOWN)
        for word in failed
    ):
        return {name: "status"}
    has_data = is_done & is_read & (calls.result != NIL)
    of_reads = tree.distinct(answers[has_data if has_data.any() else is_done & is_read])
    words = tree.distinct(answers[is_done])
    good = [word for word in words if _says(word, Status.SUCCESS)]
    good += of_reads if len(of_reads) == 1 else []
    bad = [word for word in words if word not in good and word is not None]
    is_used = any(word in good for word in tree.distinct(answers[is_done & ~is_read]))
    is_failure = any(
        _says(word, *Status) and not _says(word, Status.OTHER, Status.SUCCESS) for word in bad
    )
    has_success = any(not word or _says(word, Status.SUCCESS) for word in good)
    is_failure = (is_failure and has_success) or any(map(is_indefinite, filter(is_word, bad)))
    is_used &= name not in calls.requests  # The field of a call is rather a counter or a label.
    if _is_flag(answers):
        if not is_used or len(words) == 1:
            return {}
        return {name: "ok" if True in good else "info"}
    if not bad or not (is_failure or is_used):
        return {}
    if all(not word or status_of(word) is None for word in good) and not is_failure:
        return {name: "error"}
    found = {name: "status"} | {
        _word(word): "ok" for word in good if word is not None and not _says(word, Status.SUCCESS)
    }
    unknown = [word for word in bad if status_of(word) in (Status.OTHER, Status.SUCCESS)]
    return found | {_word(word): "info" for word in unknown[:_NAMED]}


def _says(word: Value, *statuses: Status) -> bool:
    """Whether a value has one of some meanings. A small number or a flag has none of its own."""
    is_code = isinstance(word, int) and 200 <= word < 600
    return (is_word(word) or is_code) and status_of(word) in statuses


def _word(value: Value) -> str:
    return quoted(as_word(value) if isinstance(value, str | int) else show(value)).strip()
