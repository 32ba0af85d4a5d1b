"""Prepares recorded histories, such as those of real runs, for the benchmark."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, replace
from itertools import count
from pathlib import Path

from benchmarks.checker.files import WRITERS
from harness.checker import parse_model
from harness.core.errors import UsageError
from harness.core.operations import MISMATCH, Call, History, Operation, Outcome
from harness.core.values import Value
from harness.store import read_history

_PEER_MODELS = {"register": "cas-register", "mutex": "mutex"}
"""For each family of built-in models whose recordings can be converted, the model of the peers."""
_NIL = -1


@dataclass(frozen=True, slots=True)
class Recording:
    """A history file, the model of the harness for it, and that of the peers."""

    path: Path
    model: str
    peer_model: str


def recording(path: Path, model: str | None) -> Recording:
    """The recording in a file. The default for ``model`` is the one that the file names.

    Raises:
        UsageError: the file has no model that the peers have too.
    """
    model = model or read_history(path).header.model
    family = parse_model(model).builtin if model else None
    if model is None or family not in _PEER_MODELS:
        raise UsageError(f"{path} names no model of a register or a mutex. Pass --model.")
    return Recording(path, model, _PEER_MODELS[family])


def write_for_peers(source: Recording, path: Path) -> None:
    """Writes the operations that prove something as JSON, with numbers for keys and values."""
    model = parse_model(source.model)
    numbers = defaultdict[Value, int](count().__next__, {None: _NIL})

    def numbered(operation: Operation) -> Operation:
        call = operation.call
        value: Value = numbers[call.value]
        if call.f == "cas" and isinstance(call.value, tuple):
            value = tuple(numbers[it] for it in call.value)
        return replace(
            operation,
            process=operation.index,  # The peers match answers to calls by their processes.
            call=Call(call.f, numbers[call.key], value),
            result=numbers[operation.result] if call.f == "read" else None,
            error=MISMATCH if operation.outcome is Outcome.FAIL else None,
        )

    operations = read_history(source.path).history.operations
    WRITERS["json"](History([numbered(it) for it in operations if model.action(it)]), path)
