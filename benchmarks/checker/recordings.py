"""Prepares recorded histories, such as those of real runs, for the benchmark."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, replace
from itertools import count
from pathlib import Path
from typing import cast

from benchmarks.checker.files import WRITERS
from harness.checker import Action, parse_model
from harness.core.errors import UsageError
from harness.core.operations import MISMATCH, Call, History, Operation, Outcome
from harness.core.values import Value
from harness.store import read_history

_PEER_MODELS = {"register": "cas-register", "mutex": "mutex"}
"""For each family of built-in models whose recordings can be converted, the model of the peers."""
_INITIAL = -1
"""The number of the value that the registers of the peers have at first."""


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
    numbers = defaultdict[Value, int](count().__next__, {cast("Value", model.init): _INITIAL})

    def numbered(operation: Operation, action: Action) -> Operation:
        value: Value = numbers[action.value]
        if action.f == "cas" and isinstance(action.value, tuple):
            value = tuple(numbers[it] for it in action.value)
        return replace(
            operation,
            process=operation.index,  # The peers match answers to calls by their processes.
            call=Call(action.f, numbers[operation.call.key], value),
            outcome=action.outcome,
            result=numbers[action.result] if action.f == "read" else None,
            error=MISMATCH if operation.outcome is Outcome.FAIL else None,
        )

    operations = read_history(source.path).history.operations
    kept = [numbered(it, action) for it in operations if (action := model.action(it))]
    WRITERS["json"](History(kept), path)
