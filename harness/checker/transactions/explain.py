"""Puts a shrunk violation into words."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import groupby

from harness.checker.anomalies.results import listed
from harness.checker.transactions.analysis import Violation
from harness.checker.transactions.facts import Edge
from harness.checker.transactions.levels import PREDICATE_RW, PROCESS, REALTIME, RW, WR
from harness.checker.transactions.minimize import Part
from harness.checker.transactions.projection import written
from harness.checker.transactions.steps import WRITES, list_of, rows_of
from harness.core import findings
from harness.core.operations import LAST_ELEMENTS, Outcome, step_words
from harness.core.transactions import INIT, READ, SELECT, Dependency, ShownTransaction
from harness.core.values import Value, show
from harness.core.verdict import Anomaly

_OUTCOMES = {Outcome.OK: "committed", Outcome.FAIL: "aborted", Outcome.INFO: "outcome unknown"}
_ASSUMED = " (no read shows this order, but every other order has a cycle too)"


def only_named(violation: Violation) -> Anomaly:
    """A violation without its proof. It names only the events of its transactions."""
    last = max(violation.operations, key=lambda it: it.end or 0)
    events = listed([str(it.index) for it in violation.operations])
    sentence = f"{str(findings.kind_of(violation.name)).capitalize()}: see the events {events}."
    steps = (f"Its transactions begin at the events {events}.",)
    return Anomaly(
        violation.name, sentence, (), last.index, steps, key=violation.key, at_ns=last.end
    )


class Proof:
    """The words for one violation. Transactions are named in the order of its cycle."""

    def __init__(self, violation: Violation, parts: Sequence[Part], *, lists: bool) -> None:
        self._violation, self._lists = violation, lists
        self._parts = {it.operation.index: it for it in parts}
        self._written = written(step for it in parts for step, _ in it.steps)
        cycle = [*violation.cycle]
        starts = [self._parts[it.before].operation.start for it in cycle]
        first = starts.index(min(starts)) if cycle else 0
        self._cycle = cycle[first:] + cycle[:first]
        ordered = dict.fromkeys([*(it.before for it in self._cycle), *self._parts])
        initial = {index for index, it in self._parts.items() if it.operation.call.f == INIT}
        numbered = enumerate((it for it in ordered if it not in initial), 1)
        self._names = dict.fromkeys(initial, "T0") | {it: f"T{number}" for number, it in numbered}

    def anomaly(self) -> Anomaly:
        """The violation for reports."""
        violation = self._violation
        shown = {index: self._shown(index) for index in self._names}
        culprit = max((it.operation for it in self._parts.values()), key=lambda it: it.end or 0)
        if not self._cycle:
            culprit = violation.operations[0]
        words = self._cycle_words() if self._cycle else self._flaw_words()
        title = str(findings.kind_of(violation.name))
        name = "" if violation.name.replace("-", " ") == title else f" ({violation.name})"
        keys = (violation.key, *(it.key for it in self._cycle))
        return Anomaly(
            kind=violation.name,
            sentence=f"{title.capitalize()}{name}: {words}.",
            operations=tuple(self._parts),
            culprit=culprit.index,
            steps=tuple(
                f"{shown[index].name}, by {it.operation.who}: {'; '.join(shown[index].words)} "
                f"({_OUTCOMES[it.operation.outcome]})."
                for index, it in self._parts.items()
            ),
            key=next((it for it in keys if it is not None), None),
            at_ns=culprit.end or culprit.start,
            transactions=tuple(shown.values()),
            cycle=tuple(Dependency(*it[:4], self._reason(it)) for it in self._cycle),
        )

    def _shown(self, index: int) -> ShownTransaction:
        operation, steps = self._parts[index]
        answered = operation.outcome is Outcome.OK
        words = (
            f"read {show(key)} → {self._answer(key, value)}"
            if name == READ and answered
            else step_words((name, key, value), answered=answered)
            for (name, key, value), _ in steps
        )
        less = tuple(it for _, it in steps)
        return ShownTransaction(index, self._names[index], operation.outcome, less, tuple(words))

    def _answer(self, key: Value, answer: Value) -> str:
        """A long list has only its last element and those that the proof is about."""
        elements = list_of(answer)
        if not self._lists or len(elements) <= LAST_ELEMENTS:
            return show(elements if self._lists and answer is None else answer)
        wanted = (elements[-1], self._violation.value)
        runs = groupby(elements, lambda it: it in wanted or (key, it) in self._written)
        return f"[{' '.join(' '.join(map(show, run)) if kept else '…' for kept, run in runs)}]"

    def _answers(self, index: int, key: Value) -> list[Value]:
        """What a transaction read from a key, directly or by a query."""
        steps = [step for step, _ in self._parts[index].steps]
        if self._parts[index].operation.outcome is not Outcome.OK:
            return []
        rows = (
            row
            for name, read, value in steps
            for row in (rows_of(value) if name == SELECT else [(read, value)] * (name == READ))
        )
        return [value for read, value in rows if read == key]

    def _writes(self, index: int, key: Value) -> list[Value]:
        steps = (step for step, _ in self._parts[index].steps)
        return [value for name, it, value in steps if name in WRITES and it == key]

    def _read(self, index: int, key: Value, fits: Callable[[Value], bool]) -> str:
        """Like ``T1 read [1 2] from key 3``, for the first read that fits. Empty if none does."""
        for answer in filter(fits, self._answers(index, key)):
            return f"{self._names[index]} read {self._answer(key, answer)} from key {show(key)}"
        return ""

    def _missed_row(self, index: int, key: Value) -> str:
        queries = (step for step, _ in self._parts[index].steps if step[0] == SELECT)
        missing = [it for it in queries if key not in dict(rows_of(it[2]))]
        asked = step_words(missing[0], answered=False) if len(missing) == 1 else "select"
        return f"{self._names[index]}'s {asked} did not return key {show(key)}"

    def _cycle_words(self) -> str:
        pairs = [(self._names[it.before], self._names[it.after]) for it in self._cycle]
        (first, second), *rest = pairs
        words = [f"{first} must come before {second}", *(f"{a} before {b}" for a, b in rest)]
        return f"{', '.join(words[:-1])}, and {words[-1]}"

    def _reason(self, edge: Edge) -> str:
        before, after, kind, key, assumed = edge
        first, second = self._names[before], self._names[after]
        if kind == PROCESS:
            return f"{self._parts[before].operation.who} ran {first} before {second}"
        if kind == REALTIME:
            return f"{first} had committed before {second} began"
        earlier, later = self._writes(before, key), self._writes(after, key)
        if kind == PREDICATE_RW:
            words = f"{self._missed_row(before, key)}, which {second} set to {show(later[-1])}"
        elif self._lists:
            words = self._list_reason(edge, earlier, later)
        elif kind == WR:
            read = self._read(after, key, lambda it: it == earlier[-1])
            change = "deleted" if earlier[-1] is None else f"set to {show(earlier[-1])}"
            missed = f"{self._missed_row(after, key)}, which {first} had {change}"
            words = f"{read}, which {first} had written" if read else missed
        elif kind == RW:
            read = self._read(before, key, lambda it: it not in (*earlier, *later))
            words = f"{read}, and {second} then wrote {show(later[-1])} to it"
        else:
            words = (
                f"{first} wrote {show(earlier[-1])} to key {show(key)} "
                f"before {second} wrote {show(later[-1])}"
            )
        return words + (_ASSUMED if assumed else "")

    def _list_reason(self, edge: Edge, earlier: Sequence[Value], later: Sequence[Value]) -> str:
        before, after, kind, key, _ = edge
        first, second = self._names[before], self._names[after]
        if kind == WR:
            for element in reversed(earlier):
                if read := self._read(after, key, _has(element)):
                    return f"{read}, which has {first}'s append of {show(element)}"
        if kind == RW:
            for element in later:
                if read := self._read(before, key, _has(None, then=element)):
                    return f"{read}, which lacks {second}'s append of {show(element)}"
        for one, other in ((one, other) for one in earlier for other in later):
            words = f"{first} appended {show(one)} before {second} appended {show(other)}"
            for reader in self._parts:
                if read := self._read(reader, key, _has(one, then=other)):
                    return f"{read}, so {words}"
        return f"{first} appended to key {show(key)} before {second}"

    def _flaw_words(self) -> str:  # noqa: C901
        violation = self._violation
        name, key, value = violation.name, violation.key, violation.value
        reader, *others = (it.index for it in violation.operations if it.index in self._parts)
        who, what = self._names[reader], show(value)
        writers = [self._names[it] for it in self._parts if value in self._writes(it, key)]
        writer = writers[0] if writers else "T0"
        wrote = "appended" if self._lists else "wrote"
        first = self._read(reader, key, lambda _: True)
        read = self._read(reader, key, lambda it: it == value or value in list_of(it)) or first
        match name:
            case findings.GARBAGE_READ:
                return f"{read}, but no transaction {wrote} {what}"
            case findings.DUPLICATE_ELEMENTS:
                return f"{read}, but {what} was appended only once"
            case findings.G1A:
                return f"{read}, but {writer}, which {wrote} {what}, aborted"
            case findings.DIRTY_UPDATE:
                last = self._names[others[-1]] if len(others) > 1 else who
                return f"{read}, so {last} appended after {what}, although {writer} aborted"
            case findings.G1B:
                return f"{read}, but {what} was not {writer}'s last write of this key"
            case findings.FUTURE_READ:
                return f"{read} before it {wrote} {what} itself"
            case findings.OWN_ORDER:
                return f"{read}, but {writer} appended another element before {what}"
            case findings.PREDICATE_MISMATCH:
                return f"{read} with a query that {what} does not match"
            case findings.PREDICATE_READ_MISS:
                return f"{self._missed_row(reader, key)}, although it matched all the time"
            case findings.INCOMPATIBLE_ORDER:
                second = next((it for it in others if self._answers(it, key)), reader)
                other = self._answer(key, self._answers(second, key)[-1])
                return (
                    f"{first}, and {self._names[second]} read {other}. Neither continues the other"
                )
            case findings.LOST_UPDATE:
                both = listed(sorted((who, self._names[others[0]])))
                return f"{both} both {first.partition(' ')[2]}, and both {wrote} to it"
            case findings.INTERNAL if not first:
                return f"{self._missed_row(reader, key)}, although {who} had set it to {what}"
            case findings.INTERNAL if (
                self._writes(reader, key) and len(self._answers(reader, key)) == 1
            ):
                return f"{first} after it had {wrote.replace('wrote', 'written')} {what} itself"
            case findings.INTERNAL:
                return f"{first}, and later {self._answer(key, self._answers(reader, key)[-1])}"
            case findings.LOST_ELEMENT | findings.LOST_WRITE:
                return f"{writer} {wrote} {what} and committed, but at the end {first}"
            case findings.LOST_PART:
                return (
                    f"{writer} {wrote} {what} without an answer. Another read shows that it "
                    f"committed, but at the end {first}"
                )
        return "a read lacks a write although its transaction depends on the writer"


def _has(element: Value, then: Value = None) -> Callable[[Value], bool]:
    """A test that a list has ``element``, and does not have ``then`` before it.

    Without an ``element``, the list must not have ``then`` at all.
    """

    def fits(answer: Value) -> bool:
        elements = list_of(answer)
        if element is None:
            return then not in elements
        return element in elements and then not in elements[: elements.index(element)]

    return fits
