"""Checks listeners, which promise only the latest value of a key.

A listener may skip and repeat values. It must not go back, and must not keep a replaced value.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import deque
from collections.abc import Container, Iterator, Sequence
from itertools import accumulate

from harness.checker.anomalies.results import Uncheckable, caller
from harness.checker.watches import findings
from harness.checker.watches.findings import NEAR, change, pictured
from harness.checker.watches.key_history import KeyHistory, during, end_of
from harness.checker.watches.silence import Patience, is_notable
from harness.core.findings import ViolationKind
from harness.core.history.sequences import Cell, Row
from harness.core.operations import Operation
from harness.core.units import FOREVER
from harness.core.values import Value, show
from harness.core.verdict import Anomaly


class Listeners:
    """The listeners of one key.

    Attributes:
        received: the number of values in all answers.
        notified: the number of written values that a listener received after its first call.
    """

    def __init__(self, key: KeyHistory, continued: Container[int]) -> None:
        self._key, self._continued = key, continued
        self.received = self.notified = 0
        self._calls: dict[int, list[Operation]] = {}
        self._stored = {value: end_of(it) for value, it in key.writes.items()}
        """The time by which each value had been stored, if it ever was."""
        for it in key.listens:
            self._calls.setdefault(it.process, []).append(it)
            for value in _values(it):
                self.received += 1
                if value in self._stored:
                    self.notified += it.index in continued
                    self._stored[value] = min(self._stored[value], end_of(it))
        self._delete_ends = [*accumulate(map(end_of, key.deletes), max)]
        self._stored[None] = max(self._delete_ends, default=-FOREVER)

    def anomalies(self, patience: Patience) -> Iterator[Anomaly]:
        """The first wrong value of each process, and the waits that were too long."""
        for calls in self._calls.values():
            wrong = self._wrong_value(calls)
            yield from [wrong] if wrong else self._stuck(calls, patience)

    def _wrong_value(self, calls: Sequence[Operation]) -> Anomaly | None:
        recent: deque[Value] = deque(maxlen=NEAR)
        passed: set[Value] = set()
        newest: tuple[Operation, ...] = ()  # the change that began last, and who received it
        used = -1  # The listener has seen the delete with this place, or one that began later.
        for call in calls:
            if call.index not in self._continued:
                recent.clear()
                passed, newest, used = set(), (), -1
            for value in _values(call):
                if value == (recent[-1] if recent else None):
                    continue
                recent.append(value)
                if value is not None and (phantom := self._key.why_phantom(value, call)):
                    return _received(findings.PHANTOM, recent, *phantom)
                since_ns = newest[0].start if newest else -FOREVER
                if value is None:
                    used = max(used + 1, bisect_left(self._delete_ends, since_ns))
                made = self._delete(used, call) if value is None else self._key.writes[value]
                if made is None:
                    how = f"but no further delete can have followed {newest[0].words()}"
                    return _received(findings.PHANTOM, recent, how, [*newest, call])
                if self._stored[value] < since_ns:
                    how = f"after the newer {newest[0].words()}"
                    return _received(findings.REORDERED, recent, how, [made, *newest, call])
                if value is not None and value in passed:
                    how = "again after it had been replaced"
                    return _received(findings.REORDERED, recent, how, [made, call])
                passed.add(value)
                if made.start > since_ns:
                    newest = made, call
        return None

    def _delete(self, place: int, call: Operation) -> Operation | None:
        """The delete with a place in the order of calls, if it began before a call ended."""
        deletes = self._key.deletes
        fits = place < len(deletes) and deletes[place].start <= end_of(call)
        return deletes[place] if fits else None

    def _stuck(self, calls: Sequence[Operation], patience: Patience) -> Iterator[Anomaly]:
        for held, waiting in _waits(calls) if is_notable(calls) else ():
            stored_ns, writes = self._stored[held], self._key.writes
            if not (is_notable(waiting) and (newer := self._key.replacement(held, stored_ns))):
                continue
            ahead = (
                call
                for call in during(self._key.listens, waiting)
                if any(it in writes and writes[it].start > stored_ns for it in _values(call))
            )
            if complaint := patience.complaint(waiting, newer.words(), newer, ahead):
                last, old = waiting[-1], Cell(1, "no value" if held is None else change(held))
                rows = [
                    Row("writers", (old, Cell(2, newer.words())), newer.index),
                    Row(caller(last), (old, Cell(2, wrong=True)), last.index),
                ]
                yield pictured(findings.STUCK, *complaint, "state", rows)


def _values(call: Operation) -> tuple[Value, ...]:
    if type(call.result) is not tuple:
        raise Uncheckable(f"listen returned {show(call.result):.60}. Return a list of values")
    return call.result


def _waits(calls: Sequence[Operation]) -> Iterator[tuple[Value, list[Operation]]]:
    """Each value that a process held, with the calls that brought no other one."""
    held: Value = None
    waiting: list[Operation] = []
    for call in calls:
        for value in _values(call):
            if value != held:
                yield held, waiting
                held, waiting = value, []
        waiting.append(call)
    yield held, waiting


def _received(
    kind: ViolationKind, values: Sequence[Value], how: str, proof: list[Operation]
) -> Anomaly:
    """An anomaly about the last of the values that a listener has received."""
    call, what = proof[-1], "no value" if values[-1] is None else change(values[-1])
    sentence = f"{caller(call)} listened to {show(call.call.key)} and received {what}, {how}."
    cells = tuple(Cell(at, change(it), at == len(values)) for at, it in enumerate(values, 1))
    return pictured(kind, sentence, proof, "last events", [Row(caller(call), cells, call.index)])
