"""Repeats a run on real nodes with only the first faults of its schedule.

If fewer than three in four runs repeat the violation, raise ``--test-count``, so that chance does
not decide the result.
"""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import dataclass, replace
from pathlib import Path
from time import monotonic

from harness.core.errors import EnvironmentFailure
from harness.core.plan import Plan
from harness.core.units import SECOND
from harness.debug.shrink.plan_search import SearchEnded
from harness.debug.wanted import Wanted
from harness.optional.explain.continuations import result_of
from harness.runs.execute import completed, run_quietly
from harness.runs.plan.prepare import prepare_again
from harness.store.scratch import scratch_in

MARGIN_NS = 3 * SECOND
"""How long the load continues after the original violation and the last fault."""


@dataclass(slots=True)
class Prefixes:
    """Implements :data:`~harness.optional.explain.moments.Sampler` for runs on real nodes.

    The attributes are those of :class:`~harness.optional.explain.continuations.Continuations`. The
    runs take place below ``folder``.
    """

    plan: Plan
    wanted: Wanted
    found_ns: int
    until: float
    folder: Path
    _took_s: float = 0.0
    _has_result: bool = False

    def plan_until(self, at_ns: int) -> Plan:
        """The plan with only the faults that start before a moment."""
        plan = self.plan
        schedule = tuple(fault for fault in plan.schedule if fault.at_ns < at_ns)
        last_ns = max((self.found_ns, *(fault.at_ns + fault.duration_ns for fault in schedule)))
        load_s = min(plan.spec.time_limit_s, (last_ns + MARGIN_NS) / SECOND)
        return replace(plan, schedule=schedule, spec=replace(plan.spec, time_limit_s=load_s))

    def __call__(self, at_ns: int, numbers: range) -> Generator[bool | None]:
        """Makes runs one after the other, each with its own seed.

        Raises:
            SearchEnded: the time is too short for another run.
            EnvironmentFailure: the first run could not be made.
            KeyboardInterrupt: the user interrupted a run.
        """
        plan = self.plan_until(at_ns)
        for number in numbers:
            began = monotonic()
            if began + self._took_s > self.until:
                raise SearchEnded
            yield self._once(replace(plan, spec=replace(plan.spec, seed=plan.spec.seed + number)))
            self._took_s = monotonic() - began

    def _once(self, plan: Plan) -> bool | None:
        """Makes one run, and returns whether it has the violation. None if it proves nothing."""
        with scratch_in(self.folder) as scratch:
            run = prepare_again(plan)
            record = run_quietly(run, scratch, checkers=[self.wanted.checker])
        result = result_of(completed(record), self.wanted)
        if result is None and not self._has_result:
            raise EnvironmentFailure(f"The plan cannot run here: {record.ending.sentence}")
        self._has_result = True
        # A run in which a fault could not be injected says nothing about this fault.
        if not result and any(fault.began_ns is None for fault in record.faults):
            return None
        return result
