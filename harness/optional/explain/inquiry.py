"""Prepares the search for a stored run, and turns its estimates into an explanation."""

from __future__ import annotations

from dataclasses import dataclass, replace
from math import ceil, inf, log2
from pathlib import Path
from tempfile import TemporaryDirectory

from harness import reports
from harness.core.errors import UsageError
from harness.core.modes import mode_of_run
from harness.core.plan import VM
from harness.core.results.explanation import Explanation, Jump
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.util.files import replace_file
from harness.core.verdict import Anomaly
from harness.debug.shrink.plan_search import SearchEnded
from harness.debug.wanted import Wanted, first_violation, wanted_of
from harness.engine.prepared import Load, PreparedRun
from harness.optional.explain import sentences
from harness.optional.explain.continuations import Continuations
from harness.optional.explain.events import Timeline
from harness.optional.explain.moments import BESIDE_NS, Search, jumps
from harness.optional.explain.prefixes import Prefixes
from harness.optional.explain.vm_continuations import VmContinuations
from harness.optional.vm.messages import TICK_NS
from harness.optional.vm.recipe import Repetition
from harness.optional.vm.replay import repetition
from harness.reports.words import folder_command
from harness.runs.execute import completed, run_quietly
from harness.runs.permission import confirm_run
from harness.runs.plan.prepare import plan_of, prepare_again
from harness.runs.triage.steps import with_findings
from harness.runtime.sim import SimCluster
from harness.runtime.sim.tap import Tap
from harness.store.codec import to_json
from harness.store.digest import digest
from harness.store.layout import EXPLANATION

MOMENTS = 20
SIMULATED_COUNT, REAL_COUNT = 50, 8
"""The default number of runs for each moment."""

SET_UP_S = 3.0
"""About how long it takes to start and to remove real nodes."""


@dataclass(slots=True)
class Inquiry:
    """The search for the moment at which one violation of a run became inevitable."""

    wanted: Wanted
    timeline: Timeline
    search: Search
    interrupted: bool = False

    @classmethod
    def of(
        cls,
        record: RunRecord,
        *,
        check: str | None = None,
        moments: int = MOMENTS,
        count: int | None = None,
        until: float = inf,
        yes: bool = False,
    ) -> Inquiry:
        """Prepares the search. ``until`` is its end, on the monotonic clock in seconds.

        Raises:
            UsageError: the run has no violation, cannot be repeated, or the user does not allow it.
        """
        plan = plan_of(record, yes=yes)
        wanted = wanted_of(record, check, "explain")
        wanted = first_violation(record, check) or wanted  # Later ones may follow from it.
        if not mode_of_run(record).can_explain:
            command = folder_command("shrink", record.folder)
            raise UsageError(f"A walk cannot be explained. `{command}` finds the steps it needs.")
        run = repetition(record) if plan.runtime == VM else prepare_again(plan)
        confirm_run(run)
        found_ns = max(0, wanted.found_ns(record) or 0)
        anomaly = first_anomaly(record, wanted)
        if isinstance(run, Repetition):
            started = {
                fault.id: fault.asked_ns for fault in record.faults if fault.began_ns is not None
            }
            timeline = Timeline(record, anomaly, started)
            # The guest can branch only at a tick. A fault may hit long after its start.
            hits_ns = (fault.began_ns for fault in record.faults if fault.began_ns)
            starts = [*started.values(), *hits_ns]
            ticks = {max(0, at_ns - 1) // TICK_NS + after for at_ns in starts for after in (0, 1)}
            marks = [tick * TICK_NS for tick in sorted(ticks)]
            end_ns = (found_ns // TICK_NS + 1) * TICK_NS
            sample = VmContinuations(plan, wanted, found_ns, until, record, run)
            search = Search(sample, marks, end_ns, moments, count or REAL_COUNT)
            search = replace(search, fills_gaps=False, step_ns=TICK_NS, is_slow=True)
        elif run.simulated:
            timeline = _watch(run, record, anomaly)
            starts = [at_ns for at_ns in timeline.started.values() if at_ns <= found_ns]
            marks = sorted({max(0, at_ns + way * BESIDE_NS) for at_ns in starts for way in (-1, 1)})
            continuations = Continuations(plan, wanted, found_ns, until)
            end_ns = found_ns + BESIDE_NS if found_ns else 0
            search = Search(continuations, marks, end_ns, moments, count or SIMULATED_COUNT)
        else:
            began = {fault.id for fault in record.faults if fault.began_ns is not None}
            steps = tuple(
                step for step in plan.schedule if step.id in began and step.at_ns <= found_ns
            )
            timeline = Timeline(record, anomaly, {step.id: step.at_ns for step in steps})
            marks = sorted({0, *(at_ns + 1 for at_ns in timeline.started.values())})
            plan = replace(plan, schedule=steps)
            prefixes = Prefixes(plan, wanted, found_ns, until, record.folder.parent)
            end_ns = marks[-1]
            search = Search(prefixes, marks, end_ns, moments, count or REAL_COUNT, only_marks=True)
        return cls(wanted, timeline, search)

    @property
    def simulated(self) -> bool:
        """Whether the run can be continued from any moment, as in a simulation."""
        return not self.search.only_marks

    def effort(self) -> tuple[int, float]:
        """About how many runs on real nodes the search makes at most, and in how many seconds."""
        search = self.search
        record = self.timeline.record
        assert isinstance(search.sample, Prefixes)
        faults = len(search.marks) - 1
        # The search measures both ends, and then bisects the faults.
        moments = 2 + ceil(log2(faults)) if faults else 1
        runs = search.count * min(search.moments, moments)
        load_s = search.sample.plan_until(search.end_ns).spec.time_limit_s
        after_load_s = (record.duration_ns - record.load_ns[1]) / SECOND
        return runs, runs * (SET_UP_S + load_s + after_load_s)

    def explain(self) -> Explanation | None:
        """Searches until it is done, interrupted or out of time. None if no run had a result."""
        complete = False
        try:
            self.search.run()
            complete = True
        except KeyboardInterrupt:
            self.interrupted = True
        except SearchEnded:
            pass
        estimates = self.search.estimates()
        plan = self.timeline.record.plan
        if not estimates:
            return None
        found = tuple(map(self._with_events, jumps(estimates)))
        method = sentences.method(simulated=self.simulated, scripted=bool(plan and plan.script))
        method = sentences.IN_VM if plan and plan.runtime == VM else method
        return Explanation(
            self.wanted.kind,
            sentences.sentence(estimates, found, simulated=self.simulated, complete=complete),
            method,
            estimates,
            found,
            complete,
        )

    def _with_events(self, jump: Jump) -> Jump:
        """Adds to a jump the events within it, and the faults that were already active."""
        from_ns = jump.before.at_ns
        to_ns = jump.after.at_ns
        timeline = self.timeline
        if self.simulated:
            events = timeline.between(from_ns, to_ns)
        else:  # The two sets of runs differ only in these faults.
            starts = (event for event in timeline.faults() if event.kind == "fault")
            events = tuple(event for event in starts if from_ns <= event.at_ns < to_ns)
            from_ns = events[0].at_ns if events else from_ns
        during = tuple(fault.id for fault in timeline.active(from_ns))
        return replace(jump, events=events, during=during)


def first_anomaly(record: RunRecord, wanted: Wanted) -> Anomaly:
    """The earliest violation of a run that counts as the wanted one."""
    return min(wanted.anomalies(record), key=lambda it: inf if it.at_ns is None else it.at_ns)


def store(record: RunRecord, explanation: Explanation) -> Path:
    """Writes explanation.json, and the report again. Returns the path of the report."""
    content = to_json(explanation, format=EXPLANATION, indent=True)
    replace_file(record.folder / EXPLANATION, content)
    return reports.write(replace(with_findings(record), explanation=explanation), record.folder)


def _watch(run: PreparedRun, record: RunRecord, anomaly: Anomaly) -> Timeline:
    """Repeats a simulated run to see its messages, and to make sure that it repeats exactly."""
    watched: list[tuple[Load, Tap]] = []

    def on_load(load: Load) -> None:
        assert isinstance(load.cluster, SimCluster)
        watched.append((load, Tap(load.cluster)))

    with TemporaryDirectory(prefix="harness-") as scratch:
        again = run_quietly(replace(run, on_load=on_load), Path(scratch), checkers=())
    if completed(again).digest != digest(record.folder):
        raise UsageError(
            f"The run does not repeat exactly. `{folder_command('replay', record.folder)}` says "
            "why, and makes a new run that you can explain."
        )
    ((load, tap),) = watched
    return Timeline(record, anomaly, load.injector.started, tap.messages, tap.events)
