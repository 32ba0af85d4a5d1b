"""The project's own history format (docs/history-format.md), and its writer."""

from __future__ import annotations

from pathlib import Path
from typing import Any, BinaryIO, Literal

import msgspec

from harness.core.operations import Event, Invoke
from harness.core.results.stored_formats import STORED
from harness.core.values import freeze, thaw

FORMAT = "quorum-harness-history"
VERSION = STORED["history.jsonl"].version
SCALARS = frozenset({int, str, type(None), bool})
"""Types whose values need no conversion to or from JSON."""
BUFFER_BYTES = 1 << 16
"""The size of the buffer of a writer that buffers its lines, in bytes."""


class Header(msgspec.Struct, frozen=True, tag_field="format", tag=FORMAT):
    """The first line of a history file. Unknown fields are ignored.

    Attributes:
        origin_monotonic_ns: the host's CLOCK_MONOTONIC at time zero of the events.
        model: the model that the history is to be compared with.
    """

    version: int = VERSION
    origin_monotonic_ns: int = 0
    started_utc: str = ""
    model: str | None = None
    nodes: tuple[str, ...] = ()


class Line(msgspec.Struct, omit_defaults=True, kw_only=True, gc=False):
    """A line with an event. Its fields are written in the order in which this class defines them.

    Fields that are null are left out. Files of other tools may also lack fields that the harness
    always writes. A completion repeats ``f`` and ``key`` of its call, so that people can read the
    file more easily.
    """

    index: int | None = None
    type: Literal["invoke", "ok", "fail", "info"]
    of: int | None = None
    process: int | str
    time: int | None = None
    f: str | None = None
    key: Any = None
    value: Any = None
    error: str | None = None
    node: str | None = None
    position: int | None = None


class HistoryWriter:
    """Writes events to a new file.

    Each event is written with one ``write`` call, so a crash can cut off only the last line. With
    ``held=True``, lines are buffered, and a crash may lose several. Use ``held`` only for runs that
    can be repeated exactly.

    Raises:
        OSError: the file cannot be created, or the disk is full.
    """

    def __init__(self, path: Path, header: Header, *, held: bool = False) -> None:
        self._encoder = msgspec.json.Encoder()
        self._open: dict[int, Line] = {}
        self._file: BinaryIO = path.open("wb", buffering=BUFFER_BYTES)
        self._held = held
        self._file.write(self._encoder.encode(header) + b"\n")
        try:
            self.flush()
        except OSError:
            self.close()
            raise

    def write(self, event: Event) -> None:
        """Appends one event.

        Raises:
            KeyError: the event completes a call that was never written, or that is already
                completed.
        """
        if isinstance(event, Invoke):
            call = event.call
            line = self._open[event.index] = Line(
                index=event.index,
                type="invoke",
                process=event.process,
                time=event.at_ns,
                f=call.f,
                key=call.key,
                value=call.value,
                node=event.node,
            )
        else:
            # The process, the function and the key stay those of the call.
            line, completion = self._open.pop(event.of), event.completion
            line.index, line.of, line.time = event.index, event.of, event.at_ns
            line.type, line.value = completion.outcome._value_, completion.value
            line.error, line.position = completion.error, completion.position
            line.node = completion.node or line.node
        text = self._encoder.encode(line)
        if b'{"items":' in text:  # Of all values, only a Record needs a conversion.
            plain = msgspec.structs.replace(line, key=thaw(line.key), value=thaw(line.value))
            text = self._encoder.encode(plain)
        self._file.write(text + b"\n")
        if not self._held:
            self.flush()

    def flush(self) -> None:
        """Writes the buffered lines, and fails if the disk has no room for all of them."""
        self._file.flush()

    def close(self) -> None:
        """Closes the file. It may be called several times."""
        self._file.close()


def frozen(data: Any) -> Any:
    """Does the same as ``freeze``, but faster for the most frequent types."""
    return data if data.__class__ in SCALARS else freeze(data)
