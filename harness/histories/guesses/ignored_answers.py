"""Other readings in which a field that is not judged holds the outcome or the result.

The values of a field decide, and not its name. It may be the outcome if a few values stand for
success. These are the values of the reads that returned data, and one more. All other calls then
have an unknown outcome. So ids, measurements and labels of clients rarely cause a doubt.

A field may be the result if the history passes with its values as the results, or if only reads
have it and none has a result. In transactions, which may also write, it must be a list or a map.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from typing import TypeAlias

from harness.core.history.steps import READING, as_steps
from harness.core.operations import History, Operation, Outcome, function, written
from harness.core.transactions import TXN
from harness.core.values import Record, Value, show
from harness.histories.field_names import is_unimportant, operation_fields, version_names
from harness.histories.guesses.fences import has_token
from harness.histories.guesses.function_names import usual_name
from harness.histories.guesses.outcomes import WITHOUT_ARGUMENT, unanswered
from harness.histories.guesses.questions import field_advice, field_doubt
from harness.histories.guesses.versions import is_pair
from harness.histories.reading import Doubt, IgnoredAnswers, Reading
from harness.histories.statuses import Status, is_indefinite, is_word, status_of

FEW = 3
"""This many values can mean success, and this many calls can be alike by chance."""
MOST_CODES = 8
"""A field with more values is an outcome only if most changes have succeeded."""
_WORD = re.compile(r"\w[\w.-]*")
_NO_ERROR = ("", "0", "false", "true")
_PARTIES = ("process", "node")

_Values: TypeAlias = Mapping[int, Value]
"""The values of a field, by the index of the operation."""


def fields_within_answers(reading: Reading) -> None:
    """Keeps the fields of answers that are maps, before only their values are left."""
    has_documents = any(isinstance(call.value, Record) for call, _ in reading.pairs)
    answers = [(call, fields.within("result").others()) for call, _, fields in reading.answers]
    for call, end in () if answers else reading.pairs:
        if isinstance(end.value, Record) and end.value != call.value:
            named = {_name(name): value for name, value in end.value.items}
            judged = ("value", *version_names(tuple(named)))
            answers.append((call, tuple(item for item in named.items() if item[0] not in judged)))
    for call, others in answers:
        if others and not (has_documents and _is_read(call.f)):
            unjudged = (item for item in others if not has_token(call.f, item[:1]))
            reading.ignored_answers.add(call.index, unjudged)


def fields_beside_answers(reading: Reading) -> None:
    """Keeps the fields that no guess has taken. What a call already has is no answer."""
    found = reading.ignored_answers
    for call, end in reading.pairs:
        if reading.records:
            found.add(call.index, call.others)
        elif end.others and end.type != "info":
            found.add(call.index, (field for field in end.others if field not in call.others))
            found.of_calls.update(name for name, value in call.others if value)


def may_be_answers(names: Collection[str], content: bytes) -> bool:
    """Whether fields may matter, without reading the events of a long file.

    Jepsen's usual ones do not, because they are exceptions of calls that did not succeed.
    """
    for name in names:
        end = 0
        while (place := content.find(name.encode(), end)) >= 0:
            end = content.find(b"\n", place) + 1 or len(content)
            line = content[content.rfind(b"\n", 0, place) + 1 : end]
            types = re.findall(rb":type :(invoke|ok|fail|info)\b", line)
            is_exception = types == [b"fail"] and f":{name} {{".encode() in line
            if not (is_exception or types in ([b"invoke"], [b"info"])):
                return True
    return False


def other_answers(history: History, ignored: IgnoredAnswers) -> Iterator[Doubt]:
    """The readings for each field, and for several fields together."""
    if not (fields := _flattened(ignored)):
        return
    # If a field is all that the reads have, it is rather their result than their outcome.
    for name, values in fields.items():
        if _is_only_answer(history.operations, values) or _is_only_rows(history.operations, values):
            yield field_doubt(name, "result", None, unlikely=False)
    # A field that makes the history pass as its results is hardly the outcome.
    for name, other in _other_results(history, fields):
        yield field_doubt(name, "result", other, unlikely=True)
    yield from _other_outcomes(history, fields, ignored)
    for name, other in _other_results(history, fields):
        rest = {field: found for field, found in fields.items() if field != name}
        for doubt in _other_outcomes(other, rest, ignored):
            yield field_doubt(name, "result", doubt.otherwise, unlikely=True)


def _other_results(
    history: History, fields: Mapping[str, _Values]
) -> Iterator[tuple[str, History]]:
    for name, values in fields.items():
        for operations in _with_results(history.operations, values):
            yield name, replace(history, operations=operations)


def _flattened(ignored: IgnoredAnswers) -> dict[str, dict[int, Value]]:
    """Adds the fields within maps, with names such as ``reply.code``."""
    found: dict[str, dict[int, Value]] = {}

    def add(name: str, index: int, value: Value) -> bool:
        """Adds the inner fields first. Returns whether the user has mapped it, or a part of it."""
        if name in ignored.mapped or name.rpartition(".")[2] in ignored.mapped:
            return True
        inner = value[0] if isinstance(value, tuple) and len(value) == 1 else value
        are_mapped = [
            add(f"{name}.{_name(part)}", index, item)
            for part, item in (inner.items if isinstance(inner, Record) else ())
            if not is_unimportant(_name(part))
        ]
        if not any(are_mapped):
            found.setdefault(name, {})[index] = value
        return any(are_mapped)

    for name, values in ignored.fields.items():
        for index, value in () if is_unimportant(name) else values.items():
            add(name, index, value)
    return found


def _other_outcomes(
    history: History, fields: Mapping[str, _Values], ignored: IgnoredAnswers
) -> Iterator[Doubt]:
    def doubt(names: Sequence[str], indexes: Set[int]) -> Doubt:
        operations = [unanswered(op) if op.index in indexes else op for op in history.operations]
        other = replace(
            history,
            operations=operations,
            sums={index: total for index, total in history.sums.items() if index not in indexes},
            versions={
                index: one for index, one in history.versions.items() if index not in indexes
            },
        )
        assumption = f"the field {' or '.join(names)} is not the outcome"
        return Doubt(assumption, field_advice(names[0], "status"), other)

    successes = _Successes(history.operations)
    failed = [op for op in history.operations if op.outcome is Outcome.FAIL]
    likeliest: dict[str, frozenset[int]] = {}
    for name, values in fields.items():
        has_meaning = name in ignored.of_calls or bool(operation_fields([name]).keys() & _PARTIES)
        unsure = _indefinite(failed, ignored.fields.get(name, {}))
        groups = (*successes.in_doubt(values, has_meaning=has_meaning), unsure)
        for indexes in dict.fromkeys(unsure | group for group in groups if group):
            likeliest.setdefault(name, indexes)
            yield doubt([name], indexes)
    if len({*likeliest.values()}) > 1:
        yield doubt([*likeliest], frozenset[int]().union(*likeliest.values()))


def _indefinite(failed: Iterable[Operation], values: _Values) -> frozenset[int]:
    """The failed calls with a flag or a word by which they may still have taken effect."""
    return frozenset(
        op.index
        for op in failed
        if isinstance(value := values.get(op.index), bool) or _says_unknown(value)
    )


class _Successes:
    """The operations that count as successful."""

    def __init__(self, operations: Sequence[Operation]) -> None:
        self._all = [op for op in operations if op.outcome is Outcome.OK]
        self._changes = [op for op in self._all if not _is_read(op.call.f)]
        data = _Data(operations)
        self._proven = [op for op in self._all if _is_read(op.call.f) and op.result in data]
        self._swaps = [op for op in self._changes if usual_name(op.call.f) == "cas"]
        self._data = data

    def in_doubt(self, values: _Values, *, has_meaning: bool) -> Iterator[set[int]]:
        """For each way to take a field as the outcome, the calls that may not have succeeded.

        If it ``has_meaning``, such as the client or a counter, only usual codes cause a doubt.
        """
        if not any(op.index in values for op in self._all):
            return
        codes = {op.index: _code(values.get(op.index)) for op in self._all}
        yield from self._with_other_codes(codes, has_meaning=has_meaning)
        shapes = _without_numbers(codes)
        of_functions = {(op.call.f, shapes[op.index]) for op in self._all}
        varies = len(of_functions) > len({f for f, _ in of_functions})
        if shapes != codes and (varies or "" not in shapes.values()):
            yield from self._with_other_codes(shapes, has_meaning=has_meaning)
        yield self._found_other_values(values)

    def _with_other_codes(
        self, codes: Mapping[int, str], *, has_meaning: bool
    ) -> Iterator[set[int]]:
        counts = Counter(codes.values())
        has_success = any(not code or _says_success(code) for code in counts)
        errors = {code for code in counts if _says_unknown(code)}
        errors |= {code for code in counts if has_success and _says_failure(code)}
        yield {index for index, code in codes.items() if code in errors}
        for good in self._codes_of_success(codes, counts, has_meaning=has_meaning):
            yield {index for index, code in codes.items() if code not in good or code in errors}

    def _codes_of_success(
        self, codes: Mapping[int, str], counts: Counter[str], *, has_meaning: bool
    ) -> Iterator[set[str]]:
        has_many = len(counts) > MOST_CODES
        # Among many numbers, one is 200 by chance.
        named = {*filter(_says_success, filter(is_word, counts) if has_many else counts)}
        proven = {codes[op.index] for op in self._proven} - named
        is_id = len(counts) == len(codes) > 2
        if len(proven) > FEW or (not named and (is_id or self._is_label(codes, counts))):
            return
        of_changes = Counter(codes[op.index] for op in self._changes)
        usual = (*_NO_ERROR, "1") if counts.keys() <= {"", "0", "1"} else _NO_ERROR
        choices = [*sorted(named)[:1]] or [code for code in usual if code in counts]
        is_of_requests = len(of_changes) == 1 and (counts - of_changes).keys() == {""}
        if not (named or has_meaning or is_of_requests or len(counts) == len(codes)):
            least = 1 if len(of_changes) <= 2 else len(self._changes) / 2
            common = [code for code, count in of_changes.items() if count >= least]
            choices += sorted(proven & of_changes.keys())[:1] or common
        for choice in choices:
            good = {choice, *named, *proven}
            succeeded = sum(of_changes[code] for code in good)
            is_evident = bool(named) or proven == {choice}
            if has_many and not is_evident and 2 * succeeded < len(self._changes):
                continue
            # A field that sets all changes apart from the reads is rather a part of the request.
            if succeeded or len(self._changes) <= (1 if "" in counts else FEW):
                yield good

    def _is_label(self, codes: Mapping[int, str], counts: Counter[str]) -> bool:
        """Whether each client, or each key, has the same value in all its calls."""
        if min(counts.values()) <= FEW or not counts.keys().isdisjoint(_NO_ERROR):
            return False
        of_clients = {(op.process, codes[op.index]) for op in self._all}
        of_keys = {(op.call.key, codes[op.index]) for op in self._all}
        return any(
            len({owner for owner, _ in pairs}) == len(pairs) < len(codes) / FEW
            for pairs in (of_clients, of_keys)
        )

    def _found_other_values(self, values: _Values) -> set[int]:
        """A ``cas`` may answer only with the value that it has found."""
        if len(values) > len(self._swaps):
            return set()
        return {
            op.index
            for op in self._swaps
            if is_pair(op.call.value) and values.get(op.index) in self._data
            if _code(values[op.index]) != _code(op.call.value[0])
        }


class _Data:
    """The values that a read can return only if it has reached the system."""

    def __init__(self, operations: Sequence[Operation]) -> None:
        self._written = {_code(written(op)) for op in operations}
        names = {usual_name(op.call.f) for op in operations}
        self._accumulates = not names.isdisjoint(("add", "increment", "append"))

    def __contains__(self, value: Value) -> bool:
        # Clients fill the answer of a failed call with nothing, 0 or -1.
        if not value or (code := _code(value)) in ("", "0", "-1"):
            return False
        return code in self._written or self._accumulates or isinstance(value, tuple)


def _with_results(operations: Sequence[Operation], values: _Values) -> Iterator[list[Operation]]:
    """The operations if a field has the results of all reads, or only of those that have it."""
    reads = {op.index: op for op in operations if op.outcome is Outcome.OK and _is_read(op.call.f)}
    if not (given := {index for index in reads if values.get(index) not in (None, "")}):
        return
    if any(op.result is not None for op in reads.values()):
        data = _Data(operations)
        if 2 * sum(values[index] in data for index in given) < len(given):
            return
    for indexes in (given, reads.keys())[: 1 + (len(given) < len(reads))]:
        results = {index: values[index] if index in given else None for index in indexes}
        if any(reads[index].result != result for index, result in results.items()):
            yield [replace(op, result=results.get(op.index, op.result)) for op in operations]


def _is_only_answer(operations: Sequence[Operation], values: _Values) -> bool:
    """Whether no read has a result, and only reads have the field. It may be in any encoding."""
    reads = {op.index: op for op in operations if _is_read(op.call.f)}
    given = {index: value for index, value in values.items() if value not in (None, "")}
    if not given.keys() <= reads.keys() or any(op.result is not None for op in reads.values()):
        return False
    answers = [value for index, value in given.items() if reads[index].outcome is Outcome.OK]
    is_option = len(answers) > FEW and len({*answers}) == 1
    return not is_option and any(not isinstance(value, bool | float) for value in answers)


def _is_only_rows(operations: Sequence[Operation], values: _Values) -> bool:
    """Whether no transaction has read anything, but the field has different lists or maps."""
    rows = set[Value]()
    for op in (op for op in operations if op.call.f == TXN and op.outcome is Outcome.OK):
        reads = [value for f, _, value in as_steps(op.result) if f in READING]
        if any(value not in (None, ()) for value in reads):
            return False
        if reads and isinstance(value := values.get(op.index), tuple | Record):
            rows.add(value)
    return len(rows) > 1


def _is_read(f: str) -> bool:
    return usual_name(f) in WITHOUT_ARGUMENT or function(f).reads


def _name(name: Value) -> str:
    return str(name).removeprefix(":")


def _code(value: Value) -> str:
    """A value as text, so that it is the same in all formats. Empty if it stands for nothing."""
    text = value if isinstance(value, str) else show(value)
    if status_of(text) is None and text.isascii():
        return ""
    if text.lower() in _NO_ERROR:
        return text.lower()
    return text if text.strip("0") else "0"


def _without_numbers(codes: Mapping[int, str]) -> dict[int, str]:
    """The code of each call, with ``n`` in place of each word that has a digit.

    A field may hold a new id after each success, and an error otherwise. The ids ``17`` and ``a3f``
    then both become ``n``, but ``-1`` becomes ``-n``, and ``timeout`` stays.
    """
    zero_is_status = Counter(codes.values())["0"] > 1  # An id would not repeat.
    shapes = {}
    for index, code in codes.items():
        if code == "0" and zero_is_status:
            shapes[index] = code
        else:
            shapes[index] = _WORD.sub(_n_if_it_has_a_digit, code)
    return shapes


def _n_if_it_has_a_digit(match: re.Match[str]) -> str:
    word = match.group()
    return "n" if any(character.isdigit() for character in word) else word


def _says_success(code: str) -> bool:
    return code not in ("1", "true") and code.lower() != "yes" and status_of(code) is Status.SUCCESS


def _says_failure(code: str) -> bool:
    is_failure = status_of(code) not in (None, Status.SUCCESS, Status.OTHER)
    return is_failure and is_word(code) and code not in _NO_ERROR


def _says_unknown(value: Value) -> bool:
    """``info`` does not count, because it is also the level of most lines in a log."""
    if not is_word(value) or _name(value).lower() == "info":
        return False
    return is_indefinite(value) or status_of(value) is Status.UNKNOWN
