"""Writes long histories of registers to files, quickly and in constant memory.

Each history has three variants, which differ only in the results of a few reads. The wrong reads
follow two successive writes during which all other clients wait. They return the first of the two
values, and no unanswered call writes that value. So they are violations even if values repeat.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

CLIENTS = 10
CORRECT, STALE, LOST = VARIANTS = ("correct", "stale read", "lost write")
_BATCH = 10_000
"""The number of lines that are written at once. In EDN, nemesis events follow each batch."""

Value = int | tuple[int, int] | None
Event = tuple[int, str, int, str, int | None, Value, int]
"""The index, the type, the process, the function, the key, the value, and the index of the call."""


@dataclass(frozen=True, slots=True)
class Shape:
    """What the clients do. Half of their operations are reads.

    Attributes:
        values: the number of different values. If it is 0, every write has a new value.
        keys: the number of registers.
        cas: whether half of the updates are compare-and-set.
        unanswered: the number of updates without an answer. They are spread over the history.
    """

    values: int = 5
    keys: int = 1
    cas: bool = False
    unanswered: int = 0


SHAPES = {
    "5 values": Shape(),
    "unique values": Shape(values=0),
    "1000 keys": Shape(keys=1000),
    "cas": Shape(cas=True, unanswered=10),
}


def _time(index: int) -> int:
    return 1_000_000 + index * 50_021


def _edn(event: Event) -> str:
    index, kind, process, f, key, value, _ = event
    text = "nil" if value is None else str(value) if f != "cas" else _pair(value, " ")
    text = text if key is None else f"[{key} {text}]"
    error = ", :error :timeout" if kind == "info" else ""
    return (
        f"{{:index {index}, :time {_time(index)}, :type :{kind}, :process {process}, :f :{f}, "
        f":value {text}{error}}}\n"
    )


def _nemesis(index: int) -> str:
    rests = (
        ":f :start-partition, :value :one",
        ':f :start-partition, :value [:isolated {"n1" #{"n2" "n3"}, "n2" #{"n1"}, "n3" #{"n1"}}]',
        ":f :stop-partition, :value nil",
        ":f :stop-partition, :value :network-healed",
    )
    return "".join(
        f"{{:index {at}, :time {_time(at)}, :type :info, :process :nemesis, {rest}}}\n"
        for at, rest in enumerate(rests, index)
    )


def _json(event: Event) -> str:
    index, kind, process, f, key, value, _ = event
    text = "null" if value is None else str(value) if f != "cas" else _pair(value, ", ")
    where = "" if key is None else f', "key": {key}'
    return (
        f'{{"time": {_time(index)}, "type": "{kind}", "process": {process}, "f": "{f}"{where}, '
        f'"value": {text}}}\n'
    )


_HEADER = (
    '{"format":"quorum-harness-history","version":1,"origin_monotonic_ns":1,'
    '"model":"cas-register","nodes":["n1","n2","n3"]}\n'
)
_ERRORS = {"fail": ',"error":"mismatch"', "info": ',"error":"timeout"'}


def _own(event: Event) -> str:
    index, kind, process, f, key, value, call = event
    of = "" if kind == "invoke" else f',"of":{call}'
    if value is None or (of and f != "read"):
        rest = _ERRORS.get(kind, "")
    else:
        rest = f',"value":{value if f != "cas" else _pair(value, ",")}'
    return (
        f'{{"index":{index},"type":"{kind}"{of},"process":{process},"time":{_time(index)},'
        f'"f":"{f}","key":"k{key or 0}"{rest},"node":"n{process % 3 + 1}"}}\n'
    )


def _pair(value: Value, separator: str) -> str:
    assert isinstance(value, tuple)
    return f"[{value[0]}{separator}{value[1]}]"


FORMATS: Mapping[str, Callable[[Event], str]] = {"edn": _edn, "json": _json, "own": _own}


def write(paths: Mapping[str, Path], format: str, shape: Shape, operations: int) -> None:
    """Writes a history. ``paths`` has the file for each variant."""
    line, clients = FORMATS[format], _Clients(shape, operations)
    with ExitStack() as stack:
        files = {variant: stack.enter_context(path.open("w")) for variant, path in paths.items()}
        batch = [_HEADER] if format == "own" else []
        for until, wrong, reads in ((0.95, STALE, 1), (1, LOST, CLIENTS)):
            for event in clients.run(int(operations * until) - 2 - reads):
                batch.append(line(event))
                if len(batch) == _BATCH:
                    text = "".join(batch)
                    if format == "edn":
                        text += _nemesis(clients.index)
                        clients.index += 4
                    for file in files.values():
                        file.write(text)
                    batch.clear()
            right, outdated = clients.overwrite_and_read(reads)
            for variant, file in files.items():
                file.writelines([*batch, *map(line, outdated if variant == wrong else right)])
            batch.clear()


class _Clients:
    """Simulates concurrent clients of correct registers."""

    def __init__(self, shape: Shape, operations: int) -> None:
        self.index = 0
        self._shape = shape
        self._random = random.Random(1).random
        self._held: dict[int | None, Value] = {}
        self._processes = list(range(CLIENTS))
        self._called = 0
        self._unanswered = [
            operations * number // (shape.unanswered + 1)
            for number in range(shape.unanswered, 0, -1)
        ]

    def run(self, until: int) -> Iterator[Event]:
        """Yields events until the history has ``until`` operations and no client waits."""
        waiting: list[Event | None] = [None] * CLIENTS
        draw = self._random
        while self._called < until or any(waiting):
            client = int(draw() * CLIENTS)
            event = waiting[client]
            if event is None:
                if self._called < until:
                    waiting[client] = event = self._call(client)
                    yield event
            elif event[1] == "invoke":
                waiting[client] = self._execute(event)
            else:
                waiting[client] = None
                if event[1] == "info":
                    self._processes[client] += CLIENTS
                self.index += 1
                yield (self.index - 1, *event[1:])

    def _call(self, client: int) -> Event:
        shape, draw, index = self._shape, self._random, self.index
        self.index += 1
        self._called += 1
        key = int(draw() * shape.keys) if shape.keys > 1 else None
        process, kind = self._processes[client], draw()
        if kind < 0.5:
            return index, "invoke", process, "read", key, None, index
        new = int(draw() * shape.values) if shape.values else index
        if kind < 0.75 or not shape.cas:
            return index, "invoke", process, "write", key, new, index
        return index, "invoke", process, "cas", key, (int(draw() * shape.values), new), index

    def _execute(self, call: Event) -> Event:
        """Applies a call to the registers. Returns the completion, which has no index yet."""
        _, _, process, f, key, value, index = call
        held = self._held.get(key)
        if f == "read":
            return -1, "ok", process, f, key, held, index
        expected, new = value if isinstance(value, tuple) else (held, value)
        kind = "ok" if expected == held else "fail"
        if kind == "ok":
            self._held[key] = new
        # The wrong reads return 0, so an unanswered call that writes 0 could explain them.
        if self._unanswered and self._called >= self._unanswered[-1] and new != 0:
            self._unanswered.pop()
            kind = "info"
        return -1, kind, process, f, key, value, index

    def overwrite_and_read(self, reads: int) -> tuple[list[Event], list[Event]]:
        """Two writes and then ``reads`` reads, one after the other.

        Returns:
            The events with correct reads, and the events with reads that miss the second write.
        """
        key, first = 0 if self._shape.keys > 1 else None, self.index
        old = 0 if self._shape.values else first
        self._held[key] = old + 1
        self._called += 2 + reads
        self.index += 2 * (2 + reads)

        def events(result: int) -> Iterator[Event]:
            steps = [("write", old), ("write", old + 1), *[("read", result)] * reads]
            for number, (f, value) in enumerate(steps):
                index, process = first + 2 * number, self._processes[number % CLIENTS]
                yield index, "invoke", process, f, key, None if f == "read" else value, index
                yield index + 1, "ok", process, f, key, value, index

        return list(events(old + 1)), list(events(old))
