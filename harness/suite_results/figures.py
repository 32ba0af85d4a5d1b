"""What the runs of a suite went through: their elections, crashes and outages.

Each number has evidence in the run's record, so it may be too low, but not too high.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from statistics import median

from harness.analysis.leaders import new_leaders
from harness.analysis.overload import was_overloaded
from harness.analysis.service import Service, services
from harness.core.faults import Effect, FaultRecord
from harness.core.modes import COPY_PROOF, mode_of_run
from harness.core.results.crash_findings import CRASH_STATES
from harness.core.run import RoleSpan, RunRecord
from harness.core.units import FOREVER, MILLISECOND, SECOND
from harness.core.walks import LEADER

SHORTEST_NS = 200 * MILLISECOND
"""A shorter time without an answer is no outage."""
MIXED, BETWEEN = "mixed faults", "no fault"
"""Stand for the kind of fault of an outage that overlaps several kinds, or none."""


@dataclass(frozen=True, slots=True)
class Outage:
    """A time in which clients made reads or writes, and no call of this kind succeeded.

    Attributes:
        fault: the kind of the faults that it overlaps.
        unserved: ``read`` or ``write``.
        ended: whether such a call succeeded afterwards, before the load ended.
    """

    fault: str
    unserved: str
    length_ns: int
    ended: bool = True


@dataclass(frozen=True, slots=True)
class RunFigures:
    """The figures of one run.

    Attributes:
        elections: see :func:`elections`.
        crashes: how often a fault has ended a server that had no time to save its data.
        faults: the number of faults of each kind during which outages would have shown.
        versions: those of the servers' programs, if the harness knows them.
        settings: what ``settings()`` has returned.
        kinds: for each kind of call, a clause about its errors. Empty if one has succeeded.
        low_rate: a sentence if the load stayed far below a ``--rate`` that the user has set.
    """

    elections: int | None = None
    crashes: int = 0
    faults: Mapping[str, int] = field(default_factory=dict)
    outages: tuple[Outage, ...] = ()
    overloaded: bool = False
    simulated: bool = False
    versions: Mapping[str, str] = field(default_factory=dict)
    settings: Mapping[str, str] = field(default_factory=dict)
    kinds: Mapping[str, str] = field(default_factory=dict)
    low_rate: str = ""


@dataclass(frozen=True, slots=True)
class Measured:
    """A stored run with its figures. ``folder`` is empty if the run is not kept."""

    system: str
    combination: int
    seed: int
    has_verdict: bool
    folder: str
    figures: RunFigures


@dataclass(frozen=True, slots=True)
class Outages:
    """The outages of a system during one kind of fault. ``run`` has the ``worst`` of them."""

    system: str
    fault: str
    faults: int
    count: int = 0
    median_ns: int = 0
    worst: Outage | None = None
    run: Measured | None = None

    @property
    def worst_ns(self) -> int:
        return self.worst.length_ns if self.worst else 0


def elections(roles: Sequence[RoleSpan]) -> int | None:
    """How often a new leader has reported itself. None if no leader is known."""
    return len(new_leaders(roles)) if any(span.role == LEADER for span in roles) else None


def crashes(faults: Iterable[FaultRecord]) -> int:
    """Counts the servers that faults have ended without an orderly shutdown."""
    return sum(
        len({*span.nodes} - {*fault.nodes_with(Effect.SHUT_DOWN)})
        for fault in faults
        for span in fault.spans(Effect.DOWN)
    )


def power_losses_of_search(record: RunRecord) -> int:
    """How often ``crash:copies`` has cut the power of all nodes. It records no faults."""
    results = record.results if mode_of_run(record) is COPY_PROOF else ()
    tries = (result.figures["tried"] for result in results if result.checker == CRASH_STATES)
    return sum(tried for tried in tries if isinstance(tried, int))


def figures_of(record: RunRecord) -> RunFigures:
    """Counts what a run went through. A search of crash states has no load that could stall."""
    assert record.plan
    ordinary = record.ordinary_faults
    faults = [fault for fault in ordinary if fault.had_any_effect]
    is_search = mode_of_run(record).restores_disks
    served = [] if is_search else services([*record.history.operations])
    timeout_ns = round(record.plan.spec.operation_timeout_s * SECOND)
    crashes_of_search = power_losses_of_search(record) * len(record.plan.nodes)
    return RunFigures(
        elections=elections(record.roles),
        crashes=crashes_of_search if is_search else crashes(faults),
        faults=Counter(fault.effective_kind for fault in faults) if served else {},
        outages=outages_of(served, ordinary, timeout_ns),
        overloaded=was_overloaded(record.results),
        simulated=record.plan.simulated,
        settings=record.settings.values if record.settings else {},
    )


def outages_of(
    served: Iterable[Service], faults: Sequence[FaultRecord], timeout_ns: int
) -> tuple[Outage, ...]:
    """The outages of a load, the longest first. If two overlap, only the longer one counts."""
    every = (outage for service in served for outage in service.outages(None, timeout_ns))
    notable = [outage for outage in every if outage.length_ns >= SHORTEST_NS]
    longer_periods: list[tuple[int, int]] = []
    found = []
    for outage in sorted(notable, key=lambda outage: -outage.length_ns):
        overlaps = any(
            since < outage.until and outage.since < until for since, until in longer_periods
        )
        if not overlaps:
            longer_periods.append((outage.since, outage.until))
            fault = _fault_during(outage.since, outage.until, faults)
            found.append(Outage(fault, outage.kind, outage.length_ns, outage.ended))
    return tuple(found)


def _fault_during(since_ns: int, until_ns: int, faults: Iterable[FaultRecord]) -> str:
    """The kind of the faults that overlap a period, or ``MIXED`` or ``BETWEEN``.

    A fault without a proof of its effect counts too, because it may have acted.
    """
    kinds = {
        fault.effective_kind
        for fault in faults
        if fault.began_ns is not None
        if fault.began_ns < until_ns and since_ns < (fault.ended_ns or FOREVER)
    }
    return MIXED if len(kinds) > 1 else next(iter(kinds), BETWEEN)


def outages_by_fault(runs: Sequence[Measured]) -> list[Outages]:
    """A row for each system and kind of fault, the longest outage first."""
    faults: Counter[tuple[str, str]] = Counter()
    outages_with_runs = defaultdict[tuple[str, str], list[tuple[Outage, Measured]]](list)
    for run in runs:
        faults.update({(run.system, kind): n for kind, n in run.figures.faults.items()})
        for outage in run.figures.outages:
            outages_with_runs[run.system, outage.fault].append((outage, run))
    rows = [
        Outages(system, kind, faults=number)
        for (system, kind), number in faults.items()
        if (system, kind) not in outages_with_runs
    ]
    for (system, kind), pairs in outages_with_runs.items():
        worst, run = max(pairs, key=lambda pair: pair[0].length_ns)
        median_ns = round(median(outage.length_ns for outage, _ in pairs))
        rows.append(
            Outages(
                system,
                kind,
                faults=faults[system, kind],
                count=len(pairs),
                median_ns=median_ns,
                worst=worst,
                run=run,
            )
        )
    return sorted(rows, key=lambda row: (-row.worst_ns, row.system, row.fault))
