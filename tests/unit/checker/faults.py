"""Records of faults for the tests of availability."""

from __future__ import annotations

from harness.core.faults import FaultRecord, Proof
from harness.core.units import SECOND
from harness.core.values import Value
from tests.support.faults import recorded

NODES = ("n1", "n2", "n3")
PROOF = Proof(True, "")


def fault(kind: str, **resolved: Value) -> FaultRecord:
    """Returns a fault that lasts from 2 s to 12 s."""
    return recorded(
        FaultRecord(
            "F1", kind, 0, 2 * SECOND, 12 * SECOND, "", resolved, PROOF, PROOF, None, 12 * SECOND
        )
    )
