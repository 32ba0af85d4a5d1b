"""Measures Porcupine (github.com/anishathalye/porcupine) with the models in ``porcupine.go``.

Porcupine gets the actions that our model derives from the operations. So options such as
``failed_cas`` have the same meaning for both checkers, and failures without an effect are left out.
An unanswered operation returns after all others, with an unknown result.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Hashable
from pathlib import Path

from benchmarks.checker.families import Family
from benchmarks.checker.measure import ENOUGH_S, Measured, runs
from harness.checker.model import Action, Model
from harness.checker.models.registry import parse_model
from harness.core.errors import UsageError
from harness.core.operations import History, Outcome

MEMORY_BYTES = 4 << 30
"""The memory that Porcupine may use in addition to the loaded history."""

_MODULE = "github.com/anishathalye/porcupine"
_MODELS = {
    "register": "register",
    "cas-register": "register",
    "mutex": "register",
    "owned-mutex": "register",
    "counter": "counter",
    "kv-append": "list",
    "fifo-queue": "fifo",
    "set": "set",
    "unordered-queue": "bag",
}
"""Our model → the model in ``porcupine.go``."""
_FUNCTIONS = {"read": 0, "write": 1, "cas": 2, "add": 3, "append": 3, "enqueue": 3, "dequeue": 4}
_VERDICTS = {"Ok": "v", "Illegal": "i", "Unknown": "u", "OutOfMemory": "m"}


def build(source: Path, folder: Path) -> Path:
    """Compiles ``porcupine.go`` in ``folder`` with Porcupine from ``source``. Returns the program.

    Raises:
        UsageError: Go or Porcupine is missing, or the program does not compile.
    """
    if not (source / "porcupine.go").is_file():
        raise UsageError(f"{source} is not a checkout of Porcupine. Clone {_MODULE} there.")
    if shutil.which("go") is None:
        raise UsageError("Go is not on the PATH. Install it, for example: micromamba install go")
    shutil.copy(Path(__file__).with_suffix(".go"), folder)
    (folder / "go.mod").write_text(
        f"module benchmark\ngo 1.22\nrequire {_MODULE} v0.0.0\n"
        f'replace {_MODULE} => "{source.resolve()}"\n'
    )
    offline = os.environ | {"GOPROXY": "off", "GOTOOLCHAIN": "local", "CGO_ENABLED": "0"}
    command = ["go", "build", "-buildvcs=false", "-o", "benchmark"]
    if subprocess.run(command, cwd=folder, env=offline, check=False).returncode:
        raise UsageError("The build failed. Use Go 1.22 or newer and a current Porcupine.")
    return folder / "benchmark"


def measure(program: Path, family: Family, limit_s: float) -> Measured | str:
    """Measures Porcupine on a family. Returns a message if it has no model for the family."""
    model = parse_model(family.model)
    name = _MODELS.get(family.model.partition(":")[0])
    if name is None or model.initial_states is not None or (name == "bag" and model.init):
        return "no model"
    verdicts, total_ms, most = "", 0.0, 0
    for history in family.make():
        request = _Encoder(name, model).encode(history) | {
            "Runs": runs(history),
            "LimitS": limit_s,
            "EnoughS": ENOUGH_S,
            "MemoryLimitBytes": MEMORY_BYTES,
        }
        output = subprocess.check_output(
            [program], input=json.dumps(request), text=True, timeout=2 * limit_s + 60
        )
        verdict, seconds, used = output.split()[:3]
        verdicts += _VERDICTS[verdict]
        total_ms += float(seconds) * 1e3
        most = max(most, int(used))
    return Measured(verdicts, total_ms, total_ms, most)


class _Encoder:
    """Converts one history to the structures of ``porcupine.go``."""

    def __init__(self, name: str, model: Model) -> None:
        self._name, self._model = name, model
        self._numbers: dict[Hashable, int] = {None: 0}

    def encode(self, history: History) -> dict[str, object]:
        model, last = self._model, history.until_ns() + 1
        keys: dict[Hashable, int] = {}
        operations = [
            {
                "Key": keys.setdefault(model.partition(it.call), len(keys)),
                "Start": it.start,
                "End": last if it.end is None else it.end,
                "Unknown": action.outcome is Outcome.INFO,
                "Failed": action.outcome is Outcome.FAIL,
                **self._action(action),
            }
            for it in history.operations
            if (action := model.action(it)) is not None
        ]
        return {"Model": self._name, "Initial": self._state(model.init), "Operations": operations}

    def _action(self, action: Action) -> dict[str, object]:
        match action:
            case Action(f="acquire"):
                return self._action(Action("cas", ("free", action.process), action.outcome))
            case Action(f="release"):
                return self._action(Action("cas", (action.process, "free"), action.outcome))
            case Action(f="cas", value=(expected, new)):
                fields = {"Expected": self._number(expected), **self._state(new)}
            case Action(f="read"):
                fields = self._state(action.result)
            case Action(f="write"):
                fields = self._state(action.value)
            case Action(f="dequeue", outcome=Outcome.INFO) if self._name == "bag":
                raise ValueError("The model in porcupine.go does not allow unanswered dequeues.")
            case Action(f="dequeue"):
                fields = self._element(action.result)
            case Action(f="add") if self._name == "counter":
                fields = {"Value": 1 if action.value is None else action.value}
            case _:
                fields = self._element(action.value)
        return {"F": _FUNCTIONS[action.f], **fields}

    def _state(self, state: Hashable) -> dict[str, object]:
        if self._name in ("register", "counter"):
            return {"Value": state if self._name == "counter" else self._number(state)}
        items = state if isinstance(state, tuple | frozenset) else (state,) if state else ()
        if self._name == "set":
            return {"Members": sum({1 << self._number(item) for item in items})}
        return {"Text": "".join(map(self._text, items))}

    def _element(self, value: Hashable) -> dict[str, object]:
        return {"Value": self._number(value), "Text": self._text(value)}

    def _text(self, element: Hashable) -> str:
        if self._name == "list" and isinstance(element, str):
            return element  # Reads return the concatenated text.
        return "" if element is None else f"{self._number(element):x},"

    def _number(self, value: Hashable) -> int:
        return self._numbers.setdefault(value, len(self._numbers))
