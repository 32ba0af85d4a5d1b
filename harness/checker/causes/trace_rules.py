"""The protocol of the optional feature that finds the steps at which nodes broke rules of Raft."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol, cast

from harness.core.plugins import feature
from harness.core.results.causes import Cause
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly


@dataclass(frozen=True, slots=True)
class BrokenRule:
    """A rule that a node has broken, and that no other broken rule explains.

    Attributes:
        rule: its id.
        at_ns: the time of the step that broke it.
        anomaly: the violation that has led to it, if that is a wrong result.
        leads_to: the ids of the causes of the broken rules that it explains.
        is_of_logs: whether it endangers the replicated log. Otherwise only answers are wrong.
    """

    rule: str
    cause: Cause
    at_ns: int
    anomaly: Anomaly | None
    leads_to: frozenset[str]
    is_of_logs: bool


class TraceRules(Protocol):
    """Rules about the steps in the nodes' traces."""

    def first_cause(self, record: RunRecord, anomaly: Anomaly) -> Cause | None:
        """The step that has led to an anomaly. None if no step broke a rule."""

    def broken_rules(self, record: RunRecord) -> list[BrokenRule]:
        """Each rule that is broken independently. Those about logs come first."""


def trace_rules() -> TraceRules:
    """Loads the rules of Raft."""
    return cast(TraceRules, feature("raft-rules"))
