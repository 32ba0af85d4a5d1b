"""Makes the steps of a schedule."""

from __future__ import annotations

from harness.core.faults import FaultSpec, FaultStep
from harness.core.units import SECOND
from harness.core.values import Value

NODES = ("n1", "n2", "n3")


def step(name: str, at_s: float, lasts_s: float, kind: str, **params: Value) -> FaultStep:
    spec = FaultSpec(kind, {"order": NODES, **params})
    return FaultStep(name, round(at_s * SECOND), round(lasts_s * SECOND), spec)
