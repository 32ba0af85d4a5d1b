"""``--branch``: a run that is the same as another one up to a moment, and then has other faults."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from harness.core.errors import UsageError
from harness.core.faults import FaultStep
from harness.core.nemeses.names import normal_fault
from harness.core.nemeses.periods import numbered, shifted
from harness.core.plan import RunSpec
from harness.core.protocols import Nemesis
from harness.core.units import MILLISECOND, SECOND
from harness.core.util.rng import derive
from harness.nemesis.planner import fault_time, log_uniform
from harness.runs.plan.plugins import variant_of
from harness.runs.plan.variants import aimed_names, turns_of

ROOM_MS = 600
"""A branch needs this much time before the end of the faults."""
SHORTEST_NS = 100 * MILLISECOND
"""The shortest fault, and the shortest time between two faults of one nemesis."""


@dataclass(frozen=True, slots=True)
class Branch:
    """From ``at_ms`` on, ``seed`` decides the faults.

    ``added`` is a nemesis that has no faults before the branch. It may be empty.
    """

    at_ms: int
    seed: int
    added: str = ""

    def __str__(self) -> str:
        return f"{self.at_ms}:{self.seed}:{self.added}".removesuffix(":")


def last_branch_ms(spec: RunSpec) -> int:
    """The latest moment at which a run can branch."""
    return fault_time(round(spec.time_limit_s * SECOND))[1] // MILLISECOND - ROOM_MS


def branches_of(spec: RunSpec) -> list[Branch]:
    """The branches of a run, in order of time.

    Raises:
        UsageError: a branch is not well formed, is too late, or adds a nemesis that the run lacks.
    """
    found = []
    for text in spec.branches:
        parts = re.fullmatch(r"([0-9]{1,12}):([0-9]{1,20})(?::(.+))?", text)
        if parts is None:
            raise UsageError(f"--branch {text}: Write MILLISECONDS:SEED, such as 4200:7.")
        branch = Branch(int(parts[1]), int(parts[2]), normal_fault(parts[3] or ""))
        if branch.added and branch.added not in spec.nemeses:
            raise UsageError(f"--branch {text}: Add {branch.added} to --nemesis.")
        if branch.at_ms > last_branch_ms(spec):
            raise UsageError(f"--branch {text}: No time is left for faults. Raise --time-limit.")
        found.append(branch)
    return sorted(found, key=lambda it: it.at_ms)


def before(spec: RunSpec, at_ms: int) -> RunSpec:
    """The run without its branches from ``at_ms`` on, and without the nemeses that they add."""
    branches = branches_of(spec)
    later = {it.added for it in branches if it.at_ms >= at_ms}
    return replace(
        spec,
        nemeses=tuple(it for it in spec.nemeses if it not in later),
        branches=tuple(str(it) for it in branches if it.at_ms < at_ms),
    )


def branched(
    schedule: Sequence[FaultStep], spec: RunSpec, nemeses: Mapping[str, Nemesis]
) -> tuple[FaultStep, ...]:
    """Applies the branches to the schedule of the run without branches."""
    for branch in branches_of(spec):
        steps = _at_branch(schedule, branch, before(spec, branch.at_ms + 1), nemeses)
        schedule = sorted(numbered(steps), key=lambda step: step.at_ns)
    return tuple(schedule)


def _at_branch(
    schedule: Sequence[FaultStep], branch: Branch, spec: RunSpec, nemeses: Mapping[str, Nemesis]
) -> Iterator[FaultStep]:
    """Keeps the faults that have begun, and plans the others again.

    Half of the active faults end soon. The added nemesis begins at once, and the others soon.
    """
    rng = derive(branch.seed, "branch")
    at_ns = branch.at_ms * MILLISECOND
    load_ns = round(spec.time_limit_s * SECOND)
    _, last_ns = fault_time(load_ns)

    def soon(most_ms: int) -> int:
        return at_ns + log_uniform(rng, 1, most_ms) * MILLISECOND

    free_from_ns: dict[str, int] = {}
    begun = (step for step in schedule if step.at_ns <= at_ns)
    for step in begun:
        end_ns = step.at_ns + step.duration_ns
        if rng.random() < 0.5:
            end_ns = min(end_ns, max(soon(1000), step.at_ns + SHORTEST_NS))
        free_from_ns[step.fault.kind] = end_ns + SHORTEST_NS
        yield replace(step, duration_ns=end_ns - step.at_ns)
    for name, turns in turns_of(aimed_names(spec, nemeses), spec, nemeses).items():
        steps = turns.plan(rng, load_ns, turns.label)
        is_added = name == variant_of(branch.added or "")[0]
        first_ns = soon(100) if is_added else soon(100) + rng.randrange(SECOND)
        first_ns = min(first_ns // MILLISECOND * MILLISECOND, last_ns - SHORTEST_NS)
        shift_ns = max(first_ns, free_from_ns.get(name, 0)) - (steps[0].at_ns if steps else 0)
        for step in shifted(steps, shift_ns):
            if step.at_ns + SHORTEST_NS <= last_ns:
                yield replace(step, duration_ns=min(step.duration_ns, last_ns - step.at_ns))
