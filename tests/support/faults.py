"""Gives hand-made records of faults the effects that a run would have recorded."""

from dataclasses import replace

from harness.core.faults import FaultRecord
from harness.store.upgrade.effects import with_effects


def recorded(fault: FaultRecord, **changes) -> FaultRecord:
    """The fault with these changes, and with the effects that follow from its kind and times."""
    (complete,) = with_effects([replace(fault, effects=None, **changes)])
    return complete
