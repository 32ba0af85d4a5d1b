"""Finds the operations in the records: pairs of events, whole operations, or completions alone.

The events of the process ``nemesis`` are left out without a warning.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

from harness.columns.arrays import (
    Flags,
    Numbers,
    are_distinct,
    grouped,
    order_of_groups,
    place_in,
    ranked,
)
from harness.columns.codes import NIL, as_integers, is_integer, of_integers
from harness.columns.lazy import np
from harness.core.operations import BUILT_IN
from harness.core.transactions import INIT, TXN
from harness.core.values import Value
from harness.histories.meaning.advice import why_no_operation
from harness.histories.meaning.assembly import Found, assembled, take_answers
from harness.histories.meaning.calls import (
    FAIL,
    INFO,
    NO_ROW,
    OK,
    UNSTATED,
    Again,
    Calls,
    is_among,
)
from harness.histories.meaning.fields import CALL_WORDS, Fields, Sign
from harness.histories.meaning.steps import are_transactions
from harness.histories.meanings import Meanings, as_word
from harness.histories.names import usual_name
from harness.histories.syntax.tree import LIST, MAP, first_given

INVOKE, NO_TYPE = UNSTATED + 1, UNSTATED + 2
_TYPES = {"invoke": INVOKE, "ok": OK, "fail": FAIL, "info": INFO, "missing": FAIL}
_RETURNS = ("return", "end", "response", "complete", "completion")
_HOME_MADE_TYPES = {
    **dict.fromkeys(CALL_WORDS, INVOKE),
    **dict.fromkeys((*_RETURNS, "error"), UNSTATED),
    "success": OK,
    "timeout": INFO,
    "unknown": INFO,
}
_NUMBERED = {0: "get", 1: "put", 2: "append"}
"""The functions that Porcupine's examples represent by numbers."""


def process_of(data: object) -> int | str | None:
    """The number or the name of a process. A number may be written as a text."""
    match data:
        case int():
            return int(data)
        case str() if data.isdecimal() and len(data) < 19:
            return int(data)
        case str():
            return data.removeprefix(":") or None
        case _:
            return None


def _unchanged(value: Value) -> Value:
    return value


def _type_of(data: object, meanings: Meanings, *, is_home_made: bool) -> int:
    if (given := meanings.type_of(data)) is not None:
        return _TYPES[given]
    word = as_word(data).lower() if isinstance(data, str) else ""
    known = _TYPES | _HOME_MADE_TYPES if is_home_made else _TYPES
    return NO_TYPE if word == "missing" else known.get(word, NO_TYPE)


def _function_of(data: object, fields: Fields) -> Any:
    """``write``, ``:write``, ``Write`` and ``WRITE`` are the same name in a home-made file."""
    if given := fields.meanings.function_of(data):
        return given
    if fields.is_own:
        return data
    if isinstance(data, int) and not fields.are_events:
        # Porcupine's register has True for a read and False for a write.
        f = _NUMBERED.get(1 - data if isinstance(data, bool) else data)
        return "cas" if f == "append" and "new" in fields else f
    if not isinstance(data, str):
        return None
    name = as_word(data)
    return (
        name.lower() if fields.is_home_made and (name.isupper() or name.istitle()) else name
    ) or None


class Layout:
    """The process, the type and the function of each record.

    Attributes:
        is_numbered: whether each event has an index of its own.
    """

    def __init__(self, fields: Fields, again: Again) -> None:
        self.fields = fields
        self.tree = tree = fields.tree
        self.is_own = is_own = fields.is_own
        self.is_numbered = False
        self._again = again
        self._assumed: list[tuple[str, str]] = []
        self.process = tree.changed(fields["process"], _unchanged if is_own else process_of)
        self.f = tree.changed(fields["f"], partial(_function_of, fields=fields))
        typed = partial(_type_of, meanings=fields.meanings, is_home_made=fields.is_home_made)
        self.type = tree.each(fields["type"], typed)
        self._is_nemesis: Flags = self.process == tree.codes.code("nemesis")
        self._is_left_out = np.zeros(len(self.f), np.bool_)
        self._is_stray = self._is_left_out.copy()

    def calls(self) -> Calls:
        """The operations. Their times are still those of the file.

        Raises:
            FormatError: a record is damaged, or contradicts the others.
        """
        if len(self.fields.records.paths) > 1:
            self._separate_files()
        if not self.fields.are_events:
            calls = self._records()
        elif (self.type[~self._is_nemesis] == INVOKE).any() or not self._has_steps().any():
            calls = self._events()
        else:
            calls = self._completions()
        calls.left_out = self.fields.records.line[self._is_left_out | self._is_stray].tolist()
        for id, text in self._assumed:
            calls.assume(id, text)
        return calls

    def signs(self, calls: Calls) -> list[Sign]:
        """The fields that show the outcomes of the operations."""
        signs = [
            sign._replace(codes=calls.in_completions(sign.codes)) for sign in self.fields.signs
        ]
        if "type" in self.fields and (calls.outcome == UNSTATED).any():
            words = calls.in_completions(self.fields["type"])
            is_error = self.tree.where(words, lambda word: as_word(word).lower() == "error")
            signs.append(Sign("status", "type", np.where(is_error, words, NIL)))
        return signs

    def _separate_files(self) -> None:
        """Each program may number its clients from 0, so a name in two files is two clients."""
        file = self.fields.records.file.astype(np.int64)
        clients, count = grouped(self.process, file)
        rows = np.empty(count, np.int64)
        rows[clients] = np.arange(len(clients))
        names = self.process[rows]
        shared = np.flatnonzero(np.bincount(ranks := ranked(names)[0])[ranks] > 1)
        for client in shared.tolist():
            if (name := self.tree.value(names[client])) not in (None, "nemesis"):
                names[client] = self.tree.codes.code(f"{name} of file {file[rows[client]] + 1}")
        self.process = names[clients]

    def _has_steps(self) -> Flags:
        if self.is_own:
            return np.zeros(len(self.f), np.bool_)
        values = first_given(self.fields["value"], self.fields["result"])
        return are_transactions(self.tree, values) & ~self._is_nemesis

    def _events(self) -> Calls:
        has_process: Flags = self.process != NIL
        has_function = (self.f != NIL) | (self.type != INVOKE)
        omits = ~(has_process & has_function) & (self.type != NO_TYPE)
        if omits.any() and self._has_steps().any():  # Elle allows transactions to omit both.
            self.f = np.where(has_function, self.f, self.tree.codes.code(TXN))
            has_process |= self.fields["process"] == NIL
            has_function[:] = True
        self._leave_out_strays(has_process & has_function & (self.type != NO_TYPE))
        is_event = ~(self._is_stray | self._is_nemesis)
        is_call = is_event & (self.type == INVOKE)
        self._is_left_out = is_event & (self.type == INFO) & self._ends_no_call(is_call)
        is_event &= ~self._is_left_out
        self._invent_processes(np.flatnonzero(is_event & (self.process == NIL)))
        self._split_drains(is_event)
        index = self._indexes(np.flatnonzero(is_event))
        row, end_row = self._paired(np.flatnonzero(is_event), index)
        calls = self._calls(row, end_row, index[row])
        calls.start, calls.end = self.fields["time"][row], calls.in_completions(self.fields["time"])
        take_answers(calls, self.fields)
        return calls

    def _ends_no_call(self, is_call: Flags) -> Flags:
        """The events with which a nemesis of another name may report what it does."""
        never_calls = ~is_among(self.process, self.process[is_call])
        found: Flags = never_calls & ~is_integer(self.process) & (self.process != NIL)
        if not self.is_own:
            found |= np.where(self.f == NIL, never_calls, ~is_among(self.f, self.f[is_call]))
        return found

    def _leave_out_strays(self, is_right: Flags) -> None:
        """Other records, such as those that mark a phase of a test, must not look like calls."""
        self._is_stray = ~is_right & ~self._is_nemesis
        if not len(strays := np.flatnonzero(self._is_stray)):
            return
        fields = self.fields
        has_process, has_function = self.process != NIL, self.f != NIL
        has_data = (fields["key"] != NIL) | (fields["value"] != NIL)
        is_typed = np.isin(self.type, (INVOKE, OK, FAIL)) | (fields["start"] != NIL)
        is_damaged = has_function & is_among(self.f, self.f[is_right & (self.type != INFO)])
        is_damaged |= self.tree.where(self.f, lambda f: f and usual_name(f) in BUILT_IN)
        is_damaged |= has_process & (has_data | is_typed) | (is_typed & has_data & ~has_function)
        is_damaged |= self._in_place_of_completion(is_right)
        if self.is_own or not is_right.any():
            is_damaged[strays[np.argmax(has_function[strays])]] = True
        for row in strays[is_damaged[strays]][:1].tolist():
            unknown = self._is_stray & (self.type == NO_TYPE) & is_damaged
            raise fields.records.error(row, why_no_operation(fields, row, unknown, self.process))

    def _in_place_of_completion(self, is_right: Flags) -> Flags:
        """The records that follow a call of their process, if no completion does."""
        order = order_of_groups(*ranked(self.process))
        process, kind = self.process[order], np.where(is_right, self.type, NO_TYPE)[order]
        events = np.flatnonzero(kind != NO_TYPE)
        ended = (kind[events[1:]] != INVOKE) & (process[events[1:]] == process[events[:-1]])
        waiting = events[(kind[events] == INVOKE) & ~np.append(ended, False)[: len(events)]]
        waiting = waiting[waiting + 1 < len(order)]
        found = np.zeros(len(order), np.bool_)
        found[order[waiting[process[waiting] == process[waiting + 1]] + 1]] = True
        return found

    def _invent_processes(self, rows: Numbers) -> None:
        """Each transaction without a process is the only one of its client."""
        if not len(rows):
            return
        for row in rows[(self.type[rows] == INVOKE) == (np.arange(len(rows)) % 2 == 1)][:1]:
            words = "without processes, each call must be followed by its completion"
            raise self.fields.records.error(row, f"{words}. Add the field `process`")
        self._number_anew(rows, np.arange(len(rows)) // 2)

    def _number_anew(self, rows: Numbers, numbers: Numbers) -> None:
        last = as_integers(self.process[is_integer(self.process)]).max(initial=-1)
        self.process[rows] = of_integers(last + 1 + numbers)
        words = "transactions have no process: each counts as the only one of its client"
        self._assumed.append(("no-processes", words))

    def _split_drains(self, is_event: Flags) -> None:
        """Removes the drains of a queue whose dequeues are also recorded as separate events.

        Either the dequeues are between the call and the completion of the drain, as in old tests of
        Jepsen. Or each element has a call of ``drain`` and a completion of ``dequeue``.
        """
        drain, dequeue = map(self.tree.codes.code, ("drain", "dequeue"))
        if self.is_own or not (self.f == drain).any():
            return
        open_drains: dict[int, int] = {}
        itemised: set[int] = set()
        rows = np.flatnonzero(is_event)
        columns = (column[rows].tolist() for column in (self.process, self.f, self.type))
        for row, process, f, kind in zip(rows.tolist(), *columns, strict=True):
            called = open_drains.pop(process, None)
            if f == dequeue and called is not None:
                itemised.add(process)
                self.f[called] = dequeue
                is_event[called] = kind != INVOKE
            if f == drain and kind == INVOKE:
                open_drains[process] = row
            elif f == drain and process in itemised:
                is_event[[row] if called is None else [row, called]] = False
                itemised.discard(process)

    def _indexes(self, rows: Numbers) -> Numbers:
        """The index of each record. Without usable ones, it is the place among the events."""
        given = self.fields["index"]
        places = np.cumsum(~self._is_stray) - 1
        is_index = is_integer(given) & (self.is_own | (given >= 0))
        if self.is_own:
            return np.where(is_index, as_integers(given), places)
        is_merged = len(self.fields.records.paths) > 1
        if not is_merged and is_index[rows].all() and are_distinct(given[rows]):
            self.is_numbered = True
            return as_integers(given)
        if is_index[rows].any() and not is_merged:
            words = "the index of some events is missing or repeated: events are numbered by place"
            self._assumed.append(("renumbered", words))
        return places

    def _paired(self, rows: Numbers, index: Numbers) -> tuple[Numbers, Numbers]:
        """The record of each call, and that of its completion: the next event of its process."""
        error, of = self.fields.records.error, self.fields["of"]
        calls = rows[self.type[rows] == INVOKE]
        if self.is_own:
            for row in calls[place_in(index[calls], index[calls]) != np.arange(len(calls))][:1]:
                raise error(row, f"two calls have the index {index[row]}")
            ends = rows[(self.type[rows] != INVOKE) & (of[rows] != NIL)]
            named = place_in(index[calls], as_integers(of[ends]))
            self.process = self.process.copy()
            self.process[ends[named >= 0]] = self.process[calls[named[named >= 0]]]
        rows = rows[order_of_groups(*ranked(self.process[rows]))]
        before = np.roll(rows, 1)
        is_call = self.type[rows] == INVOKE
        follows_call = np.roll(is_call, 1) & (self.process[rows] == self.process[before])
        follows_call[:1] = False
        is_other = (of[rows] != NIL) & (as_integers(of[rows]) != index[before])
        if not self.is_own:  # There, the function of a completion is only a comment.
            is_other = (self.f[rows] != NIL) & (self.f[rows] != self.f[before])
        wrong = np.flatnonzero((is_call == follows_call) | (is_other & ~is_call))
        if len(wrong):
            first = wrong[rows[wrong].argmin()]
            row, call = rows[first], before[first] if follows_call[first] else None
            raise error(row, self._why_unpaired(row, call, index))
        end_of = np.full(len(self.f), NO_ROW)
        end_of[before[~is_call]] = rows[~is_call]
        return calls, end_of[calls]

    def _why_unpaired(self, row: Any, call: Any, index: Numbers) -> str:
        value: Callable[[Any], object] = self.tree.value
        process, of = value(self.process[row]), value(self.fields["of"][row])
        if self.type[row] == INVOKE:
            words = f"{value(self.f[call])} (event {index[call]}) ended"
            return f"process {process} calls again before its {words}"
        if call is None or self.is_own:
            named = f"call of process {process}" if of is None else f"call {of}"
            return f"there is no open {named} that this could end"
        called = f"the {value(self.f[call])} that process {process} called"
        return f"{value(self.f[row])} cannot end {called}"

    def _completions(self) -> Calls:
        """Elle needs no calls. The transactions may then all have overlapped."""
        fields, has_steps = self.fields, self._has_steps()
        if "type" not in fields:
            self.type = np.where(has_steps | (self.process != NIL), UNSTATED, NO_TYPE)
        self.f = np.where(self.f == NIL, self.tree.codes.code(TXN), self.f)
        is_named = is_among(self.f, np.append(self.f[has_steps], self.tree.codes.code(INIT)))
        self._leave_out_strays(self.type != NO_TYPE)
        self._is_left_out = ~is_named & ~self._is_nemesis
        values = first_given(fields["value"], fields["result"])
        has_value = np.isin(self.tree.kinds(values), (LIST, MAP))
        is_kept = is_named & ~(self._is_stray | self._is_nemesis)
        for row in np.flatnonzero(is_kept & ~has_value & (self.type != FAIL))[:1]:
            words = "this transaction has neither steps nor a call. Add its steps"
            raise fields.records.error(row, words)
        rows = np.flatnonzero(is_kept & has_value)
        if len(nameless := rows[self.process[rows] == NIL]):
            self._number_anew(nameless, np.arange(len(nameless)))
        calls = self._calls(rows, rows, self._indexes(rows)[rows])
        calls.argument = values[rows]
        has_answers = self.tree.sizes(fields["result"][rows]) >= 0
        calls.result = np.where(has_answers, fields["result"][rows], calls.argument)
        calls.start, calls.end = np.arange(len(rows)), len(rows) + np.arange(len(rows))
        calls.timed, calls.completions_only = False, True
        return calls

    def _records(self) -> Calls:
        fields = self.fields
        if "end" not in fields:
            self._leave_out_strays(np.zeros(len(self.f), np.bool_))
        has_steps = self._has_steps()
        if has_steps.any():  # A field such as `type` may have the outcome of a transaction.
            is_outcome = self.tree.where(fields["f"], fields.meanings.is_outcome)
            if (is_outcome & has_steps).any():
                statuses = np.where(is_outcome, fields["f"], NIL)
                fields.signs.append(Sign("status", fields.names["f"], statuses))
            self.f = np.where(
                has_steps & (is_outcome | (self.f == NIL)), self.tree.codes.code(TXN), self.f
            )
        self._leave_out_strays((self.f != NIL) & (fields["start"] != NIL))
        rows = np.flatnonzero(~(self._is_stray | self._is_nemesis))
        self.type = np.full(len(self.f), UNSTATED)
        calls = self._calls(rows, rows, np.arange(len(rows)))
        calls.are_records = True
        calls.start, calls.end = fields["start"][rows], fields["end"][rows]
        calls.result = fields["result"][rows]
        words = "each record is one operation, and counts as an invoke and a completion"
        self._assumed.append(("records", words))
        functions = self.tree.distinct(fields["f"][rows])
        if any(isinstance(f, int) and not fields.meanings.function_of(f) for f in functions):
            words = "functions that are numbers are read as 0 get, 1 put, 2 append (or cas)"
            self._assumed.append(("numbered-functions", words))
        return calls

    def _calls(self, row: Numbers, end_row: Numbers, index: Numbers) -> Calls:
        found = Found(row, end_row, index, self.process, self.f, self.type)
        return assembled(self.fields, found, self._again)
