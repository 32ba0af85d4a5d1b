"""What the key, the value and the error of a completion mean, in each format.

- A failed read observed nothing. If its error is like ``not-found``, a pass must also hold if it
  read nil.
- A failed ``cas`` observed nothing, unless its error says that the value did not match
  (:mod:`harness.histories.reasons`). One that answers ``false`` counts as refused.
- The answer to a write (OK, nil, a version) says nothing about what was written.
- The value of a read is that of its completion, even if its call has one too.
"""

from __future__ import annotations

import re

from harness.columns.arrays import Numbers
from harness.columns.codes import FALSE, NIL, TRUE, as_integers, is_integer
from harness.columns.lazy import np
from harness.core.operations import MISMATCH
from harness.core.transactions import TXN
from harness.core.values import Value, show
from harness.histories.meaning.calls import FAIL, INFO, OK, UNSTATED, Calls, combinations
from harness.histories.meaning.fields import Fields, is_given
from harness.histories.meaning.word_questions import ask_about_absences
from harness.histories.meanings import IGNORE, option, parts_of
from harness.histories.names import COUNTING, FINDS, WITHOUT_ARGUMENT, WITHOUT_RESULT, usual_name
from harness.histories.reasons import CONDITIONAL, Reason, reason_of
from harness.histories.statuses import Status, quoted, status_of
from harness.histories.syntax.tree import first_given

MAYBE = re.compile(r":?(?:err)?[-_ ]?maybe", re.IGNORECASE)
WRONG_VERSION = re.compile(
    r":?(?:err)?[-_ ]?(?:wrong[-_ ]|bad[-_ ])?version(?:[-_ ]?mismatch)?", re.IGNORECASE
)
"""The answers of MIT's key-value server for an unknown outcome, and for a refusal."""
_MAPPED = {"ok": OK, "fail": FAIL, "info": INFO, "missing": UNSTATED}
_OF_CALLS, _OF_COMPLETIONS = "call.key", "completion.key"


def apply_words(calls: Calls) -> None:
    """Gives completions the outcome that the user has named for their error."""
    tree, meanings = calls.tree, calls.meanings
    finds = calls.of(lambda f: usual_name(f) in FINDS)
    # Old clients write the error of a read in place of its value.
    is_in_value = finds & np.isin(calls.outcome, (FAIL, INFO)) & tree.are_texts(calls.result)
    reasons = first_given(calls.error, np.where(is_in_value, calls.result, NIL))
    if meanings:
        given = tree.each(reasons, lambda reason: _MAPPED.get(meanings.type_of(reason) or "", -1))
        found_nothing = (given == UNSTATED) & finds
        given = np.where(given == UNSTATED, np.where(finds, OK, FAIL), given)
        calls.outcome = np.where((given >= 0) & (calls.outcome != UNSTATED), given, calls.outcome)
        calls.result = np.where(found_nothing, NIL, calls.result)
        calls.error = np.where(found_nothing, NIL, calls.error)
    errors = tree.distinct(reasons[finds & (calls.outcome == FAIL)])
    parts = (part for error in errors if not meanings.type_of(error) for part in parts_of(error))
    if ask_about_absences(calls, (part for part in parts if status_of(part) is Status.MISSING)):
        words = "failed reads are not judged. If a key had no value, record the read as ok with nil"
        calls.assume("failed-reads", words)


def take_keys(calls: Calls) -> None:
    """Gives each call without a key that of its completion.

    Raises:
        FormatError: the two keys differ, or the key of another call is unknown.
    """
    tree, ignored = calls.tree, calls.meanings.fields
    if ignored.get(_OF_COMPLETIONS) == IGNORE or not is_given(calls.end_key):
        return
    key, end_key = tree.frozen(calls.key), tree.frozen(calls.end_key)
    differs = (end_key != NIL) & (end_key != key) & (calls.f != calls.code(TXN))
    if not differs.any():
        return
    if ignored.get(_OF_CALLS) != IGNORE:
        for place in np.flatnonzero(differs & (key != NIL))[:1]:
            raise calls.records.error(
                calls.end_row[place],
                f"this completion has the key {show(tree.value(end_key[place])):.40}, but its call "
                f"has {show(tree.value(key[place])):.40}. Pass {option({_OF_COMPLETIONS: IGNORE})} "
                f"or {option({_OF_CALLS: IGNORE})}",
            )
    calls.key = np.where(differs, end_key, key)
    may_change = (calls.outcome == INFO) & ~calls.of(WITHOUT_ARGUMENT.__contains__)
    for place in np.flatnonzero((calls.key == NIL) & ((calls.outcome == OK) | may_change))[:1]:
        raise calls.refusal(
            place,
            f"this {tree.value(calls.f[place])} has no key, but other completions have one. Record "
            f"the key in each call, or pass {option({_OF_COMPLETIONS: IGNORE})}",
        )
    calls.assume("key-in-completion", "keys are taken from the completions")


def add_to_keys(calls: Calls, fields: Fields) -> None:
    """Makes a list of the key and of its other parts. A ``bucket`` is one if each call has it."""

    def of_calls(codes: Numbers) -> Numbers:
        return first_given(codes[calls.row], calls.in_completions(codes))

    parts = [*map(of_calls, fields.parts_of_key)]
    if "scope" in fields:
        scope = of_calls(fields["scope"])
        if (scope == NIL).any():
            calls.requests[fields.names["scope"]] = scope
        elif len(calls.tree.distinct(scope)) > 1:
            parts.append(scope)
    for part in parts:
        both = (calls.key != NIL) & (part != NIL)
        pairs = calls.tree.pairs(calls.key[both], part[both])
        calls.key = first_given(calls.key, part)
        calls.key[both] = pairs


def take_errors_from_values(calls: Calls) -> None:
    """Old clients write the reason of a failure in place of the value."""
    is_silent = (calls.outcome != OK) & (calls.error == NIL) & (calls.result != calls.argument)
    is_silent[is_silent] = calls.tree.are_texts(calls.result[is_silent])
    calls.error = np.where(is_silent, calls.result, calls.error)


def find_refusals(calls: Calls, *, reads_errors: bool = True) -> None:
    """Finds the completions that show that the state of the object did not allow the call."""
    answers_false = (calls.outcome == OK) & (calls.result == FALSE)
    is_refused = answers_false & calls.of(CONDITIONAL.__contains__)
    calls.result = np.where(is_refused, NIL, calls.result)
    if reads_errors:
        errors = np.where(
            (calls.f == calls.code("cas")) & (calls.outcome != INFO), calls.error, NIL
        )
        is_refused |= calls.tree.where(errors, lambda one: one and reason_of(one) is Reason.VALUE)
    calls.outcome = np.where(is_refused, FAIL, calls.outcome)
    calls.error = np.where(is_refused, calls.code(MISMATCH), calls.error)


def errors_as_texts(calls: Calls) -> None:
    """An error may be any value in the file."""

    def text(error: Value) -> str | None:
        return error.removeprefix(":") if isinstance(error, str) else show(error)

    calls.error = calls.tree.changed(
        calls.error, lambda error: None if error is None else text(error)
    )


def decide_conditional_writes(calls: Calls) -> None:
    """Some clients record each answer to a write that requires a version as ``ok``."""
    tree = calls.tree
    has_version = first_given(calls.sent_version, calls.condition) != NIL
    rows = np.flatnonzero(has_version & ~calls.of(WITHOUT_ARGUMENT.__contains__))

    def outcome(answer: Value) -> int:
        if answer is False or (isinstance(answer, str) and MAYBE.fullmatch(answer)):
            return INFO
        return FAIL if isinstance(answer, str) and WRONG_VERSION.fullmatch(answer) else OK

    done = rows[calls.outcome[rows] == OK]
    answers = np.where(calls.result[done] == calls.argument[done], NIL, calls.result[done])
    calls.outcome[done] = tree.each(first_given(calls.error[done], answers), outcome)
    # A wrong version says nothing about the value.
    calls.error[rows[calls.error[rows] == calls.code(MISMATCH)]] = calls.code("version mismatch")


def sums(calls: Calls) -> dict[int, int]:
    """The numbers that additions and deletes returned, unless they repeat the arguments."""
    is_sum = calls.of(COUNTING.fullmatch) & (calls.outcome == OK) & is_integer(calls.result)
    if (calls.result[is_sum] == calls.argument[is_sum]).all():
        return {}
    returned = as_integers(calls.result[is_sum]).tolist()
    return dict(zip(calls.index[is_sum].tolist(), returned, strict=True))


def take_tokens(calls: Calls, name: str) -> None:
    """A field like ``token`` has the result of an acquire, or the argument of a release."""
    has_token = calls.token != NIL
    if not has_token.any():
        return
    acquires = has_token & calls.of(lambda f: usual_name(f) == "acquire")
    releases = has_token & calls.of(lambda f: usual_name(f) == "release")
    calls.result = np.where(acquires & (calls.outcome == OK), calls.token, calls.result)
    calls.argument = np.where(releases, calls.token, calls.argument)
    calls.answers[name] = np.where(acquires | releases, NIL, calls.token)


def name_unjudged_answers(calls: Calls) -> None:
    """Warns of the answers that say something about the data, although no check uses them."""
    tree = calls.tree
    is_blind = calls.of(lambda f: usual_name(f) in WITHOUT_RESULT) & (calls.outcome == OK)
    is_counted = calls.of(COUNTING.fullmatch) & is_integer(calls.result)
    rows = np.flatnonzero(is_blind & ~is_counted & (calls.result != calls.argument))
    rows = rows[calls.result[rows] != NIL]
    results = tree.frozen(calls.result[rows])
    is_new = results != tree.frozen(calls.argument[rows])
    is_new[is_new] = tree.where(results[is_new], _is_data)
    if functions := sorted(map(str, tree.distinct(calls.f[rows[is_new]]))):
        calls.assume("unjudged-results", f"the results of {', '.join(functions)} are not judged")
    is_conditional = first_given(calls.condition, calls.sent_version) != NIL
    is_judged = ~is_conditional & calls.of(lambda f: usual_name(f) == "cas")
    is_refused = (calls.outcome == FAIL) & ~is_judged & ~calls.of(lambda f: usual_name(f) in FINDS)
    named: dict[Value, Value] = {}
    columns: tuple[Numbers, ...] = (calls.f, calls.error, is_conditional.astype(np.int64))
    for f, code, has_condition in combinations(*(column[is_refused] for column in columns)):
        error = tree.value(code)
        is_about_data = status_of(error) is Status.MISSING or error == "nothing deleted"
        is_about_data |= reason_of(error) in (Reason.VALUE, Reason.VERSION) and error != MISMATCH
        if is_about_data or (has_condition and reason_of(error) is not Reason.OTHER):
            named.setdefault(tree.value(f), error)
    for function, error in named.items():
        words = f"refusals of {function} are not judged, only that they had no effect"
        calls.assume("unjudged-refusals", words if error is None else f"{words}: {quoted(error)}")
    # An error beside `ok` may be the outcome.
    is_ignored = (calls.outcome == OK) & (calls.error != NIL)
    if is_ignored.any():
        is_ignored &= tree.where(
            calls.error, lambda one: status_of(one) not in (None, Status.SUCCESS)
        )
        calls.answers["error"] = np.where(is_ignored, calls.error, NIL)


def _is_data(result: Value) -> bool:
    """Whether a result is more than a confirmation, or the empty value that Go writes for none."""
    return (
        bool(result)
        and (not isinstance(result, str) or status_of(result) is Status.OTHER)
        and result != 1
    )


def drop_meaningless_values(calls: Calls) -> None:
    """Removes the values that are neither arguments nor results."""
    calls.argument = np.where(calls.of(WITHOUT_ARGUMENT.__contains__), NIL, calls.argument)
    confirms = (calls.result == TRUE) & calls.of(CONDITIONAL.__contains__)
    has_none = (calls.outcome != OK) | calls.of(WITHOUT_RESULT.__contains__) | confirms
    calls.result = np.where(has_none, NIL, calls.result)
