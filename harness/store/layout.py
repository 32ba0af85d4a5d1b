"""The names of the files in a run's folder, and the types of their content."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from harness.core.faults import FaultRecord
from harness.core.operations import Function
from harness.core.protocols import NodeStatus
from harness.core.results.settings import Settings
from harness.core.run import Ending, Noticed
from harness.core.verdict import CheckResult

PLAN = "plan.json"
META = "meta.json"
HISTORY = "history.jsonl"
FAULTS = "faults.jsonl"
SAMPLES = "samples.jsonl"
EVENTS = "events.jsonl"
VERDICT = "verdict.json"
EXPLANATION = "explanation.json"
REHEARSAL = "rehearsal.json"
SETUP = "setup.json"
REPEATS = "repeats.json"
NODES = "nodes"
LOG = "log.txt"
TRACE = "trace.jsonl"


@dataclass(frozen=True, slots=True)
class Phase:
    """The start of a phase of a run.

    ``at_ns`` is in nanoseconds since the start of the load. It is negative for earlier phases.
    """

    name: str
    at_ns: int


@dataclass(frozen=True, slots=True)
class Meta:
    """The content of meta.json: facts about a run that its plan does not have.

    Attributes:
        model: the workload's model, with which the history is compared.
        checkers: the names of the workload's checks.
        origin_monotonic_ns: CLOCK_MONOTONIC at the start of the load. None before the load began.
        duration_ns: how long the run took. None while it runs.
        noticed: the violation that the live checker found, if it found one.
        settings: what the clients asked of the system. None before the load began.
        functions: the functions that the workload defines, so that reports need no plug-in.
        addresses: those at which the nodes reach each other, by their names.
        sizes: the size of each file that the verdict follows from, when the run had ended. None
            if it has not ended, or is of a version whose engine judged the servers itself.
    """

    version: int
    started_utc: str
    origin_monotonic_ns: int | None = None
    model: str | None = None
    checkers: tuple[str, ...] = ()
    phases: tuple[Phase, ...] = ()
    notes: tuple[str, ...] = ()
    duration_ns: int | None = None
    noticed: Noticed | None = None
    settings: Settings | None = None
    functions: tuple[Function, ...] = ()
    addresses: Mapping[str, str] = field(default_factory=dict)
    sizes: Mapping[str, int] | None = None


@dataclass(frozen=True, slots=True)
class FaultLine:
    """A line of faults.jsonl. ``what`` is ``began`` or ``ended``."""

    what: str
    record: FaultRecord


@dataclass(frozen=True, slots=True)
class SampleLine:
    """A line of samples.jsonl: the status that each answering node reported.

    ``wall_ns`` in a status is the node's own wall clock. ``true_wall_ns`` is the host's wall clock
    after the last answer.
    """

    at_ns: int
    true_wall_ns: int
    statuses: tuple[NodeStatus, ...]


@dataclass(frozen=True, slots=True)
class Judgement:
    """The content of verdict.json.

    ``digest`` is the result of :func:`harness.store.digest.digest` for the run. ``names_nodes`` is
    false in files of the versions whose anomalies had no field ``nodes``.
    """

    version: int
    ending: Ending
    results: tuple[CheckResult, ...]
    digest: str = ""
    names_nodes: bool = False
