"""Writes small histories as people's own recorders do, and checks them as a user does."""

from __future__ import annotations

import csv
import io
import json
import re
import shlex
from pathlib import Path
from typing import Any

from tests.cli.commands import harness, last_json


def call(process, f, value=None, *, type="ok", result=..., **fields):
    """The two events of an operation on the key ``k``. ``fields`` go into the completion."""
    head = {"process": process, "f": f, "key": "k"}
    answer = value if result is ... else result
    return [
        {**head, "type": "invoke", "value": value},
        {**head, "type": type, "value": answer, **fields},
    ]


def timed(events, name="time", clock=lambda place: 10 * place):
    return [{**event, name: clock(place)} for place, event in enumerate(events, start=1)]


def as_json(events):
    return "".join(f"{json.dumps(event)}\n" for event in events)


def as_csv(events):
    table = io.StringIO()
    writer = csv.DictWriter(table, [*{name: None for event in events for name in event}])
    writer.writeheader()
    for event in events:
        nested = (name for name, value in event.items() if isinstance(value, list | dict))
        writer.writerow(event | {name: json.dumps(event[name]) for name in nested})
    return table.getvalue()


def as_edn(events):
    def edn(value):
        if isinstance(value, dict):
            return "{" + ", ".join(f":{name} {edn(item)}" for name, item in value.items()) + "}"
        if isinstance(value, list):
            return "[" + " ".join(map(edn, value)) + "]"
        if isinstance(value, str) and value.replace("-", "_").isidentifier():
            return f":{value}"
        return "nil" if value is None else json.dumps(value)

    return "".join(f"{edn(event)}\n" for event in events)


def as_own_format(events):
    return as_json([{"format": "quorum-harness-history", "version": 1}, *events])


HOME_MADE = [as_json, as_csv]
FORMATS = [as_json, as_edn, as_csv]


def check(folder: Path, text: str, *options: str) -> dict[str, Any]:
    """What ``harness check --json`` prints about a text."""
    (folder / "history").write_text(text)
    return last_json(harness("check", "history", "--json", *options, cwd=folder))


def options_in(found: dict[str, Any]) -> list[list[str]]:
    """The arguments of each option that the message of a check advises."""
    message = found.get("error") or found["sentence"]
    named = re.findall(r"--(?:map|model) (?:'[^']*'|\S*[\w])(?: --promise [\w-]+)?", message)
    return [*map(shlex.split, named)]
