"""Measures how well the harness finds the seeded bugs of the reference Raft.

The runs are divided into cells. Each cell has one bug, one mix of faults and one workload. Control
cells have no bug. All cells use the same seeds. The faults and checks are general: none of them was
made for a particular bug.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from pathlib import Path

from harness.core.errors import UsageError
from harness.core.plan import RunSpec
from harness.core.transactions import TRANSACTION_MODELS
from harness.runs.plan.prepare import prepare
from harness.runs.plan.system import System
from harness.series.choice.seeds import Draws, runs_of
from harness.series.driver import run_series
from harness.series.executors.side_by_side import on_real_nodes
from harness.series.executors.worker_pool import on_all_cores
from harness.series.job import Job
from harness.series.suite_log import Progress
from harness.store.scratch import scratch_in
from harness.suite_results.campaign import RunSummary, Score
from harness.target.bugs import BUGS, UnknownBug, resolve

WORKLOADS = ("register", "set", "append", "counter")
CHOSEN_BY_SEED = "drawn"
"""The text in place of the workload's name if each seed chooses its own workload."""


@dataclass(frozen=True, slots=True)
class Mix:
    """A mix of faults, and the settings that each seed chooses at random.

    Attributes:
        nemeses, intensity: the faults, and how quickly they follow each other.
        nodes: the cluster size, if the seeds must not choose it.
        workloads: the seeds use these in turn, instead of choosing one.
    """

    nemeses: tuple[str, ...]
    intensity: str = "normal"
    draws: Draws = Draws.SETTINGS
    nodes: int | None = None
    workloads: tuple[str, ...] = ()


MIXES: Mapping[str, Mix] = {
    "faults": Mix(("partition", "kill", "pause", "transfer")),
    "leaders": Mix(("churn", "partition", "kill", "transfer"), "brutal"),
    "messages": Mix(("churn", "duplicate", "reorder", "slow", "transfer"), "brutal"),
    "disks": Mix(("disk", "power", "kill", "transfer"), "brutal"),
    # With fewer nodes an earlier leader leads again sooner.
    "falls": Mix(("churn:message", "transfer"), "brutal", nodes=3),
    "members": Mix(("membership", "partition", "churn", "transfer"), "brutal"),
    # Only with five or more nodes can a follower confirm entries that are overwritten later.
    "returns": Mix(("re-election", "stale-messages"), "brutal", nodes=5),
    "logs": Mix(("minimal-quorum",), "brutal"),
    "crashes": Mix(("crash", "follower-restart"), "brutal"),
    "ties": Mix(("split-vote",)),
    "handovers": Mix(("failed-transfer",)),
    # Only with five or more nodes does a replaced leader keep a follower.
    "reads": Mix(("stale-leader",), nodes=5),
    "changes": Mix(("concurrent-reconfig",), "brutal"),
    "laggards": Mix(("lagging-follower",), "brutal"),
    "idle": Mix(("idle",), "brutal"),
    "stalemates": Mix(("failed-elections",), "brutal"),
    "backlogs": Mix(("uncommitted-tail",), "brutal"),
    "shuffles": Mix(("shuffle",), "brutal"),
    "swarm": Mix(("all",), draws=Draws.FAULTS),
    "transactions": Mix(("partition", "kill", "pause", "slow"), workloads=(*TRANSACTION_MODELS,)),
}
"""The predefined mixes, by name."""


@dataclass(frozen=True, slots=True)
class Cell:
    """The runs of one bug with one mix and one workload. ``row`` is their score, without runs."""

    row: Score
    specs: tuple[RunSpec, ...]

    def __str__(self) -> str:
        mix = self.row.mix or ",".join(self.row.nemeses) or "none"
        return f"{self.row.bug or 'control'}  {mix}  {self.row.workload}"


def score_cells(
    cells: Sequence[Cell], out: Path, jobs: int, progress: Progress, scored: Callable[[Score], None]
) -> None:
    """Checks all options, and makes the runs below ``out``. ``scored`` gets each complete cell."""
    todo = [*cells]
    runs: list[RunSummary] = []

    def learn(run: RunSummary) -> None:
        cell = todo[0]
        if run.spec == cell.specs[len(runs)]:  # After Ctrl-C, earlier runs may be missing.
            runs.append(run)
            progress.step(str(cell))
        if len(runs) == len(cell.specs):
            scored(replace(todo.pop(0).row, tried=tuple(runs)))
            runs.clear()

    real = [cell.specs[0] for cell in cells if not prepare(cell.specs[0]).simulated]
    with scratch_in(out) as scratch:
        if real:
            executor = on_real_nodes(real, Job(scratch), jobs, progress.line, ordered=True)
        else:
            executor = on_all_cores(Job(scratch), jobs)
        run_series((spec for cell in cells for spec in cell.specs), learn, executor)


def wanted_bugs(names: Sequence[str]) -> list[str]:
    """The names of the bugs that the user asked for, in the order of the table of bugs.

    ``all`` means every bug.

    Raises:
        UsageError: there is no such bug.
    """
    if "all" in names:
        return [bug.name for bug in BUGS]
    try:
        chosen = resolve(names)
    except UnknownBug as error:
        raise UsageError(str(error)) from None
    return [bug.name for bug in BUGS if bug.name in chosen]


def mixes(
    names: Sequence[str], own: Sequence[tuple[str, ...]], like: Mix, base: RunSpec
) -> Iterator[tuple[str, Mix]]:
    """Yields the mixes to test, each with its name: first predefined mixes, then the user's own.

    ``own`` has the nemeses of each of the user's own mixes. These mixes have an empty name, and
    take all other settings from ``like``.
    """
    if not names and not own:
        # Real nodes lack some of these faults, and runs there take longer.
        names = [*MIXES] if System(base).simulated else ["faults", "transactions"]
    for name in names:
        yield name, MIXES[name]
    for nemeses in own:
        yield "", replace(like, nemeses=nemeses)


def cells(
    base: RunSpec,
    bugs: Sequence[str],
    ways: Iterable[tuple[str, Mix]],
    workloads: Sequence[str],
    seeds: int,
) -> Iterator[Cell]:
    """Yields all cells. Control cells come first, because a false alarm matters most."""
    ways = tuple(ways)
    for bug in (None, *bugs):
        for name, mix in ways:
            run = prepare(replace(base, nemeses=mix.nemeses, intensity=mix.intensity))
            spec = replace(run.plan.spec, bugs=() if bug is None else (bug,))
            usual = WORKLOADS if mix.draws is Draws.NOTHING else (CHOSEN_BY_SEED,)
            for workload in workloads or usual:
                alternating = mix.workloads if workload == CHOSEN_BY_SEED else (workload,)
                drawn = islice(runs_of(spec, run.system, mix.draws, alternating), seeds)
                specs = (replace(seeded, nodes=mix.nodes or seeded.nodes) for seeded in drawn)
                row = Score(bug, spec.nemeses, workload, spec.runtime, tried=(), mix=name)
                yield Cell(row, tuple(specs))
