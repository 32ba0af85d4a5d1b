"""Reads the traces that nodes write (docs/trace-format.md), and merges those of several nodes."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from heapq import merge
from pathlib import Path
from typing import Any

import msgspec

from harness.core.cluster.machine_clocks import MachineClock
from harness.core.errors import FormatError
from harness.core.results.stored_formats import STORED
from harness.core.util.record import record
from harness.traces.shapes import flaw_of

_decode = msgspec.json.Decoder().decode
_MESSAGE = re.compile(rb'\n\{"t":\d+,"node":"[^"\n]*","e":"(?:message|parts|file)",[^{\n]*\}(?=\n)')


def without_messages(trace: bytes) -> bytes:
    """A trace without its optional lines, which change no verdict."""
    return _MESSAGE.sub(b"", trace)


class TraceDamage(ValueError):
    """A trace is damaged, or of a newer version. The message has path, line and cause."""


@record
class TraceLine:
    """An event in a node.

    Attributes:
        t: CLOCK_MONOTONIC in nanoseconds. :func:`merged` converts it to the harness's clock.
        e: the kind of event.
        fields: the whole line, including ``t``, ``node`` and ``e``.
        flaw: says which field is missing or has the wrong type. Such a line is passed on, so that
            all earlier lines of the other nodes still count.
    """

    t: int
    node: str
    e: str
    fields: dict[str, Any]
    flaw: str = ""


def read_trace(path: Path, *, skip: Collection[str] = ()) -> Iterator[TraceLine]:
    """The events of a node's trace in the order of the file.

    If a crash cut off a line, the line is left out. The restarted server appends to the same file,
    so its event ``boot`` may follow on the same line. This event is still read.

    The events in ``skip`` are left out, most of them without parsing.

    Raises:
        TraceDamage: a line is not an object with ``t``, ``node`` and ``e``, a time goes back, or a
            ``boot`` has a newer version.
        OSError: the file cannot be read.
    """
    current = STORED["trace.jsonl"]
    is_skipped = re.compile(f'"e":"(?:{"|".join(skip)})"'.encode()).search
    last, version = 0, current.version
    with path.open("rb") as file:
        for number, raw in enumerate(file, start=1):
            # A second brace may begin another event, after a line that was cut off.
            skipped = skip and is_skipped(raw) and raw.rfind(b"{") == 0
            if skipped or raw.isspace():
                continue
            data = _parse(raw)
            if data is None:
                if not raw.endswith(b"\n"):
                    return
                raise TraceDamage(f"{path}:{number}: expected a JSON object with t, node and e")
            if data["e"] == "boot":
                version = data.get("version", 1)
            if version != current.version:
                try:
                    data = current.convert(data, version, f"{path}:{number}")
                except FormatError as error:
                    raise TraceDamage(str(error)) from None
            if data["t"] < last:
                raise TraceDamage(f"{path}:{number}: time goes back by {last - data['t']} ns")
            last = data["t"]
            if data["e"] not in skip:
                if flaw := flaw_of(data):
                    flaw = f"{path}:{number}: the line has the wrong shape: {flaw}"
                yield TraceLine(last, data["node"], data["e"], data, flaw)


def read_around(path: Path, kinds: Sequence[str]) -> Iterator[TraceLine]:
    """The events of the given kinds, the event before each of them, and the trace's last event.

    This is fast, because all other lines are skipped without parsing. If a line that must be parsed
    is damaged, the result ends before it. The other fields are not validated.

    Raises:
        OSError: the file cannot be read.
    """
    marked = re.compile("|".join(f'"{kind}"' for kind in kinds).encode()).search
    rows: list[bytes] = []
    before = b""
    with path.open("rb") as file:
        for raw in file:
            if marked(raw):
                rows += (before, raw)
                before = b""
            elif not raw.isspace():
                before = raw
    for row in filter(None, (*rows, before)):
        data = _parse(row)
        if data is None:
            return
        yield TraceLine(data["t"], data["node"], data["e"], data)


def merged(
    traces: Mapping[str, Path],
    clocks: Mapping[str, MachineClock] | None = None,
    *,
    skip: Collection[str] = (),
) -> Iterator[TraceLine]:
    """The events of several nodes in the order of their times.

    ``clocks`` has the clock of each node that ran on another machine. For ``skip``, see
    :func:`read_trace`.

    If an ``ack`` and other events have the same time, the ``ack`` comes first. The other events may
    have happened after it, so they must not count as earlier.

    Raises:
        TraceDamage: see :func:`read_trace`. Or the rest of a trace is on another machine.
        OSError: a file cannot be read.
    """
    readers = {node: read_trace(path, skip=skip) for node, path in traces.items()}
    for node, clock in (clocks or {}).items():
        if node in readers:
            readers[node] = _corrected(node, readers[node], clock)
    return merge(*readers.values(), key=lambda line: (line.t, line.e != "ack"))


def _corrected(node: str, lines: Iterator[TraceLine], clock: MachineClock) -> Iterator[TraceLine]:
    """The events of another machine, with times of the harness's clock.

    Raises:
        TraceDamage: the harness did not get the end of the trace. The later events of other nodes
            prove nothing, because this node would seem to have written nothing to its disk.
    """
    for line in lines:
        if line.t > clock.last.monotonic_ns:
            break  # The error of this time is unknown.
        yield TraceLine(clock.to_harness(line.t), line.node, line.e, line.fields, line.flaw)
    else:
        if clock.last.final:
            return
    raise TraceDamage(f"the end of the trace of {node} could not be fetched from its machine")


def _parse(raw: bytes) -> dict[str, Any] | None:
    """The object in a line, or None if the line is damaged."""
    try:
        data: dict[str, Any] = _decode(raw)
        if type(data["t"]) is int and type(data["node"]) is type(data["e"]) is str:
            return data
    except (ValueError, msgspec.DecodeError, RecursionError, LookupError, TypeError):
        pass  # This is not JSON, or not an object with these fields.
    # The line may be a cut one, followed by the `boot` of the restarted server.
    start = raw.rfind(b'{"t"')
    after = _parse(raw[start:]) if start > 0 else None
    return after if after is not None and after["e"] == "boot" else None
