"""A correct store in memory that executes the calls of all workloads."""

from __future__ import annotations

from typing import Any

from harness.core.operations import MISMATCH, Call, Completion, Outcome
from harness.core.values import Value


class Store:
    """A correct store in memory, which answers the calls of all workloads."""

    def __init__(self) -> None:
        self.held: dict[Value, Any] = {}

    def answer(self, call: Call) -> Completion:
        held = self.held.get(call.key)
        match call.f, call.value:
            case "read", _:
                return Completion(Outcome.OK, held)
            case "write", value:
                self.held[call.key] = value
            case "cas", (expected, new):
                if held != expected:
                    return Completion(Outcome.FAIL, error=MISMATCH)
                self.held[call.key] = new
            case "increment", int() as delta:
                self.held[call.key] = (held or 0) + delta
            case (("add" | "append" | "enqueue"), element):
                self.held[call.key] = (*(held or ()), element)
            case "dequeue", _:
                self.held[call.key] = (held or ())[1:]
                return Completion(Outcome.OK, held[0] if held else None)
            case "generate", _:
                self.held[call.key] = (held or 0) + 1
                return Completion(Outcome.OK, self.held[call.key])
            case ("acquire", _) | ("release", int()):
                return self.lock(call, *(held or (False, 0)))
            case "open", (*names, int(balance)):
                self.held[call.key] = dict.fromkeys(names, balance)
            case "transfer", (source, to, int(amount)):
                if not held or held[source] < amount:
                    return Completion(Outcome.FAIL, error=MISMATCH)
                moved = {source: held[source] - amount, to: held[to] + amount}
                self.held[call.key] = held | moved
            case "snapshot", (*names,):
                return Completion(Outcome.OK, tuple((held or {}).get(name) for name in names))
            case f, _:
                raise AssertionError(f"unknown function {f}")
        return Completion(Outcome.OK)

    def lock(self, call: Call, taken: bool, token: int) -> Completion:
        if taken == (call.f == "acquire") or (taken and token != call.value):
            return Completion(Outcome.FAIL, error=MISMATCH)
        self.held[call.key] = (not taken, token if taken else token + 1)
        return Completion(Outcome.OK, None if taken else token + 1)
