"""The requests and replies of Maelstrom's workload ``kafka``."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from harness.core.history import logs
from harness.core.operations import Call
from harness.core.values import Value, freeze

FUNCTIONS = logs.REQUIRED | {logs.COMMIT, logs.COMMITTED}


def request(call: Call) -> dict[str, object]:
    """Converts a call. Maelstrom's keys are texts of numbers."""
    key = _key(call)
    match call.f:
        case logs.SEND:
            return {"type": "send", "key": key, "msg": call.value}
        case logs.POLL:
            return {"type": "poll", "offsets": {key: call.value}}
        case logs.COMMIT:
            return {"type": "commit_offsets", "offsets": {key: call.value}}
        case _:
            return {"type": "list_committed_offsets", "keys": [key]}


def result(call: Call, reply: Mapping[str, Any]) -> Value:
    """The result in a reply. Raises ValueError with what the reply lacks."""
    match call.f, reply:
        case logs.SEND, _:
            found = freeze(reply.get("offset"))
        case logs.POLL, {"msgs": dict(by_key)}:
            found = freeze(by_key.get(_key(call)) or ())
        case logs.COMMITTED, {"offsets": dict(by_key)}:
            found = freeze(by_key.get(_key(call)))
        case logs.COMMIT, _:
            return None
        case _:
            raise ValueError(f"the map {'msgs' if call.f == logs.POLL else 'offsets'}")
    if wanted := logs.wanted_instead(call.f, found):
        raise ValueError(wanted)
    return found


def _key(call: Call) -> str:
    return str(call.key).removeprefix("k")
