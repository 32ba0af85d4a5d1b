"""Writes long list-append histories of a simulated database.

The transactions are like those of Elle's generator: one to four steps on ten keys, half of them
reads. A key is replaced after 32 appends. One in a thousand transactions has an unknown outcome.
At the end, all keys are read.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple, TypeAlias

from harness.core.operations import FIRST_FINAL

CLIENTS, KEYS, APPENDS_PER_KEY = 10, 10, 32
CORRECT, WRITE_SKEWS, READ_SKEW, STALE_READ = "correct", "write skews", "read skew", "stale read"
VARIANTS = {
    CORRECT: ("strict serializable", None),
    WRITE_SKEWS: ("snapshot isolation (strong session)", "G2-item"),
    READ_SKEW: ("read committed (strong session)", "G-single-item"),
    STALE_READ: ("serializable (strong session)", "G-single-item-realtime"),
}
"""Each history, with the level that it keeps and its violation.

The database is strict serializable, except for ``write skews``, where it has snapshot isolation.
``read skew`` has one transaction that sees half of another one. ``stale read`` has one transaction
near the end that misses one of the first appends, so almost all transactions are on a cycle.
"""
_FINAL = FIRST_FINAL - 1
"""The process of the final reads. Only the project's own format allows higher numbers."""

Step: TypeAlias = tuple[str, int, int | str | None]
"""The answer of a read is the text of its list, with a comma before each element."""


class Event(NamedTuple):
    """A line of a history. ``call`` is the index of the call."""

    number: int
    type: str
    process: int
    steps: Sequence[Step]
    call: int


@dataclass(slots=True)
class _Running:
    """A transaction. ``snapshot`` has the lists at its call, and ``type`` is set at its commit."""

    call: int
    steps: list[Step]
    snapshot: dict[int, str]
    type: str | None = None
    answers: list[Step] = field(default_factory=list)


class _Database:
    """Simulates concurrent clients and their database."""

    def __init__(self, *, snapshots: bool) -> None:
        self._snapshots, self._draw = snapshots, random.Random(1).random
        self._keys, self._appended = [*range(KEYS)], [0] * KEYS
        self._processes = [*range(CLIENTS)]
        self._events = 0
        self.lists = [""] * KEYS

    def run(self, count: int) -> Iterator[Event]:
        """Yields the events of ``count`` transactions."""
        running: dict[int, _Running] = {}
        while count or running:
            client = int(self._draw() * CLIENTS)
            process, it = self._processes[client], running.get(client)
            if it is None and count:
                count -= 1
                steps = [self._step() for _ in range(1 + int(self._draw() * 4))]
                snapshot = {key: self.lists[key] for _, key, _ in steps}
                running[client] = _Running(self._events, steps, snapshot)
                yield self._event("invoke", process, steps, self._events)
            elif it is not None and it.type is None:
                it.type = self._commit(it)
            elif it is not None and it.type is not None:
                del running[client]
                if self._draw() < 0.001:
                    it.type = "info"
                    self._processes[client] += CLIENTS
                steps = it.answers if it.type == "ok" else it.steps
                yield self._event(it.type, process, steps, it.call)

    def alone(self, process: int, steps: Sequence[Step]) -> Iterator[Event]:
        """Yields the events of a transaction with these answers, while all clients wait."""
        call = self._events
        asked = [(f, key, None if f == "r" else value) for f, key, value in steps]
        yield self._event("invoke", process, asked, call)
        yield self._event("ok", process, steps, call)

    def new_key(self) -> int:
        """A key that no transaction has used."""
        self.lists.append("")
        return len(self.lists) - 1

    def _event(self, type: str, process: int, steps: Sequence[Step], call: int) -> Event:
        self._events += 1
        return Event(self._events - 1, type, process, steps, call)

    def _step(self) -> Step:
        place = int(self._draw() * KEYS)
        if self._draw() < 0.5:
            return "r", self._keys[place], None
        if self._appended[place] == APPENDS_PER_KEY:
            self._keys[place], self._appended[place] = self.new_key(), 0
        self._appended[place] += 1
        return "append", self._keys[place], self._appended[place]

    def _commit(self, it: _Running) -> str:
        written = [key for f, key, _ in it.steps if f == "append"]
        seen = it.snapshot if self._snapshots else {key: self.lists[key] for key in it.snapshot}
        if any(seen[key] != self.lists[key] for key in written):
            return "fail"
        for f, key, element in it.steps:
            if f == "append":
                seen[key] = self.lists[key] = f"{seen[key]},{element}"
            it.answers.append((f, key, element or seen[key] or None))
        return "ok"


def events(variant: str, transactions: int) -> Iterator[Event]:
    """The events of a history. The final reads and the planted transactions are extra."""
    database = _Database(snapshots=variant == WRITE_SKEWS)
    lists = database.lists
    yield from database.run(transactions - transactions // 20)
    if variant == READ_SKEW:
        one, two = database.new_key(), database.new_key()
        lists[one] = lists[two] = ",1"
        yield from database.alone(_FINAL - 1, [("append", one, 1), ("append", two, 1)])
        yield from database.alone(_FINAL - 2, [("r", one, ",1"), ("r", two, None)])
    if variant == STALE_READ:
        yield from database.alone(_FINAL - 1, [("r", 0, None)])
    yield from database.run(transactions // 20)
    for first in range(0, len(lists), 10):
        keys = range(len(lists))[first : first + 10]
        yield from database.alone(_FINAL, [("r", it, lists[it] or None) for it in keys])


def _time(event: Event) -> int:
    return 1_000_000 + event.number * 50_021


def _steps(event: Event) -> str:
    def text(value: int | str | None) -> object:
        return "null" if value is None else f"[{value[1:]}]" if isinstance(value, str) else value

    return ",".join([f'["{f}",{key},{text(value)}]' for f, key, value in event.steps])


def _edn(event: Event) -> str:
    steps = _steps(event).replace(",", " ").replace('["', "[:").replace('"', "")
    return (
        f"{{:index {event.number}, :time {_time(event)}, :type :{event.type}, "
        f":process {event.process}, :f :txn, :value [{steps.replace('null', 'nil')}]}}\n"
    )


def _json(event: Event) -> str:
    return (
        f'{{"index":{event.number},"time":{_time(event)},"type":"{event.type}",'
        f'"process":{event.process},"f":"txn","value":[{_steps(event)}]}}\n'
    )


def _own(event: Event) -> str:
    of = "" if event.type == "invoke" else f',"of":{event.call}'
    errors = {"fail": '"error":"conflict"', "info": '"error":"timeout"'}
    rest = errors.get(event.type) or f'"value":[{_steps(event)}]'
    process = FIRST_FINAL if event.process == _FINAL else event.process
    return (
        f'{{"index":{event.number},"type":"{event.type}"{of},"process":{process},'
        f'"time":{_time(event)},"f":"txn",{rest},"node":"n{event.process % 3 + 1}"}}\n'
    )


FORMATS: Mapping[str, Callable[[Event], str]] = {"edn": _edn, "json": _json, "own": _own}
_HEADER = (
    '{"format":"quorum-harness-history","version":1,"origin_monotonic_ns":1,'
    '"model":"list-append","nodes":["n1","n2","n3"]}\n'
)


def write(paths: Mapping[str, Path], variant: str, transactions: int) -> None:
    """Writes a history. ``paths`` has the file for each format."""
    with ExitStack() as stack:
        files = {format: stack.enter_context(path.open("w")) for format, path in paths.items()}
        if "own" in files:
            files["own"].write(_HEADER)
        for event in events(variant, transactions):
            for format, file in files.items():
                file.write(FORMATS[format](event))
