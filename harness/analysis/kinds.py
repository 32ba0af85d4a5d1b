"""What became of each kind of call, such as ``cas``. A system may lose one and keep the others."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from harness.analysis.service import Service, called_node, kind_of, name_of
from harness.columns.selections import called_during
from harness.core.faults import FaultRecord
from harness.core.operations import MISMATCH, Operation, Outcome
from harness.core.walks import ordinary_faults


@dataclass(slots=True)
class Kind:
    """The calls with one name that have worked or failed, in the order of their calls.

    A call that was refused because of the state of its key shows neither. A system can refuse a
    compare-and-set although it cannot carry out any.

    Attributes:
        calm: those that did not fail during a fault.
    """

    name: str
    calls: list[Operation] = field(default_factory=list)
    calm: list[Operation] = field(default_factory=list)

    @property
    def has_worked(self) -> bool:
        """Whether any call has succeeded."""
        return any(call.outcome is Outcome.OK for call in self.calls)

    def equals(self, faults: Iterable[FaultRecord]) -> list[str]:
        """The nodes that served this kind side by side. A session may be bound to one node."""
        kind = kind_of(self.calls[0].call)
        if kind is None or self.calls[0].call.function.session:
            return []
        return Service(kind, self.calls).equals(faults)

    def chance_at(self, nodes: Sequence[str]) -> float:
        """How likely the last failures at some nodes are, if nothing has changed since a success.

        Some kinds fail most of the time, for example because of conflicts.
        """
        worked = [call.outcome is Outcome.OK for call in self.calm if called_node(call) in nodes]
        if not any(worked):
            return 1.0
        successes = sum(worked)
        last_failures = worked[::-1].index(True)
        before = len(worked) - last_failures
        # This is the chance that all successes come before these failures in a random order.
        return math.exp(_log_choose(before, successes) - _log_choose(len(worked), successes))


def _log_choose(total: int, chosen: int) -> float:
    return math.lgamma(total + 1) - math.lgamma(chosen + 1) - math.lgamma(total - chosen + 1)


def kinds(operations: Sequence[Operation], faults: Sequence[FaultRecord]) -> list[Kind]:
    """The kinds of call of a load."""
    calls = [call for call in operations if not call.final and call.error != MISMATCH]
    failed = [call for call in calls if call.outcome is not Outcome.OK]
    excused = {call.index for call in called_during(failed, ordinary_faults(faults))}
    by_name = defaultdict[str, list[Operation]](list)
    for call in sorted(calls, key=lambda call: call.start):
        by_name[name_of(call.call)].append(call)
    return [
        Kind(name, own, [call for call in own if call.index not in excused])
        for name, own in by_name.items()
    ]
