"""The general parsers, applied to one line or one value. Their errors are passed on."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass

from harness.core.errors import FormatError
from harness.core.values import Value, freeze
from harness.histories.fast import Unusual, require
from harness.histories.reading import Reading
from harness.histories.source import Text
from harness.histories.syntax.edn import Forms, read_value
from harness.histories.syntax.jepsen_log import read_jepsen_log


class NotOneEvent(Unusual):
    """Raised if a line has several events, or a part of one."""


@dataclass(frozen=True, slots=True)
class Syntax:
    """How events are written.

    Attributes:
        event: the fields of the event in a line. None for a comment.
        value: reads one value.
        data: the fields that may have the key, the argument or the result.
        counters: the fields with a number that the table keeps or checks.
    """

    event: Callable[[str], dict[str, Value] | None]
    value: Callable[[str], Value]
    is_json: bool = False
    data: tuple[str, ...] = ("key", "value")
    counters: tuple[str, ...] = ("index", "time")

    def text(self, literal: str) -> str:
        """Reads a text in quotes."""
        text = str(self.value(literal))
        text.encode()  # Half of a surrogate pair raises, because the general readers differ in it.
        # The error in a log is free text, so the sample must spell it as the file does.
        require(self is not LOG or quoted(text) == literal, "an escape in a log")
        return text


def quoted(text: str) -> str:
    """A text in the notation of both JSON and EDN."""
    return json.dumps(text, ensure_ascii=False)


def _edn_event(line: str) -> dict[str, Value] | None:
    forms = Forms(Text(line, ""))
    with suppress(FormatError):
        match [form for _, form in forms]:
            case [] if line.lstrip().startswith(";"):
                return None
            case [dict(event)] if forms.cut is None and line.lstrip(" \t,")[0] in "{#":
                require(all(str(name).startswith(":") for name in event), "a name without a colon")
                return {str(name)[1:]: value for name, value in event.items()}
    raise NotOneEvent


def _json_value(text: str) -> Value:
    return freeze(json.loads(text, parse_constant=str))


def _json_event(line: str) -> dict[str, Value]:
    try:
        event = json.loads(line.strip("\r\t ,"), parse_constant=str)
    except ValueError:
        raise NotOneEvent from None
    require(isinstance(event, dict), "a line without an object")
    # A time such as 1e3 stays a float, because that hints at its unit.
    return {
        name: value if name == "time" and isinstance(value, float) else freeze(value)
        for name, value in event.items()
    }


def _log_event(line: str) -> dict[str, Value]:
    read_jepsen_log(reading := Reading("jepsen-log", Text(f"{line}\n", "")))
    [it] = reading.events
    return {"process": it.process, "type": it.type, "f": it.f, "value": it.value, "error": it.error}


EDN = Syntax(_edn_event, read_value)
LOG = Syntax(_log_event, read_value)
JSON = Syntax(_json_event, _json_value, is_json=True, data=("key", "value", "result"))
OWN = Syntax(_json_event, _json_value, is_json=True, counters=("index", "time", "of", "position"))
SYNTAXES: Mapping[str, Syntax] = {"edn": EDN, "porcupine-kv": EDN, "json": JSON, "jepsen-log": LOG}
"""The syntax of each format of other tools that can be read fast."""
