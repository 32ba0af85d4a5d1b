"""Measures how well the harness finds the seeded bugs of the reference Raft.

The runs are divided into cells. Each cell has one bug, one mix of faults and one workload. Control
cells have no bug. All cells use the same seeds. The faults and checks are general: none of them was
made for a particular bug.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from harness.core.errors import UsageError
from harness.core.plan import RunSpec
from harness.core.transactions import TRANSACTION_MODELS
from harness.runs.plan.prepare import prepare
from harness.series.choice.swarm import swarm
from harness.series.driver import Listed, run_series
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
        draws: what each seed chooses. ``nothing``: all seeds have the same settings. ``rest``:
            cluster size, rate, clients, time-outs, options and workload. ``all``: the same as
            ``rest``, and also the faults.
        nodes: the cluster size, if the seeds must not choose it.
        workloads: the seeds use these in turn, instead of choosing one.
    """

    nemeses: tuple[str, ...]
    intensity: str = "normal"
    draws: str = "rest"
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
    "returns": Mix(("comeback", "deposed"), "brutal", nodes=5),
    "logs": Mix(("survivors",), "brutal"),
    "crashes": Mix(("crash", "bounce"), "brutal"),
    "ties": Mix(("steady",)),
    "handovers": Mix(("handover",)),
    # Only with five or more nodes does a replaced leader keep a follower.
    "reads": Mix(("unaware",), nodes=5),
    "changes": Mix(("rivals",), "brutal"),
    "laggards": Mix(("laggard",), "brutal"),
    "idle": Mix(("idle",), "brutal"),
    "stalemates": Mix(("stalemate",), "brutal"),
    "backlogs": Mix(("backlog",), "brutal"),
    "shuffles": Mix(("shuffle",), "brutal"),
    "swarm": Mix(("all",), draws="all"),
    "transactions": Mix(("partition", "kill", "pause", "slow"), workloads=(*TRANSACTION_MODELS,)),
}
"""The predefined mixes, by name."""


@dataclass(frozen=True, slots=True)
class Cell:
    """The runs of one bug with one mix and one workload. ``bug`` is None in a control cell."""

    bug: str | None
    mix: str
    nemeses: tuple[str, ...]
    workload: str
    specs: tuple[RunSpec, ...]

    def __str__(self) -> str:
        mix = self.mix or ",".join(self.nemeses) or "none"
        return f"{self.bug or 'control'}  {mix}  {self.workload}"

    def score(self, runs: Sequence[RunSummary]) -> Score:
        """Creates the score of this cell from its runs."""
        runtime = self.specs[0].runtime
        return Score(self.bug, self.nemeses, self.workload, runtime, tuple(runs), self.mix)


class Zoo(Listed):
    """Makes the runs of all cells. ``scored`` gets the score of each complete cell."""

    def __init__(
        self, todo: Sequence[Cell], progress: Progress, scored: Callable[[Score], None]
    ) -> None:
        super().__init__(spec for cell in todo for spec in cell.specs)
        self._todo, self._progress, self._scored = [*todo], progress, scored
        self._runs: list[RunSummary] = []

    def run(self, out: Path, jobs: int) -> None:
        """Checks all options, and then makes the runs below ``out``."""
        specs, say = [cell.specs[0] for cell in self._todo], self._progress.line
        real = [spec for spec in specs if not prepare(spec).simulated]
        with scratch_in(out) as scratch:
            job = Job(scratch)
            if real:
                run_series(self, on_real_nodes(real, job, jobs, say, ordered=True))
            else:
                run_series(self, on_all_cores(job, jobs))

    def learn(self, run: RunSummary) -> None:
        cell = self._todo[0]
        if run.spec == cell.specs[len(self._runs)]:  # After Ctrl-C, earlier runs may be missing.
            self._runs.append(run)
            self._progress.step(str(cell))
        if len(self._runs) == len(cell.specs):
            runs, self._runs = self._runs, []
            self._scored(self._todo.pop(0).score(runs))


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
    names: Sequence[str], own: Sequence[tuple[str, ...]], like: Mix, runtime: str
) -> Iterator[tuple[str, Mix]]:
    """Yields the mixes to test, each with its name: first predefined mixes, then the user's own.

    ``own`` has the nemeses of each of the user's own mixes. These mixes have an empty name, and
    take all other settings from ``like``.
    """
    if not names and not own:
        # Real nodes lack some of these faults, and runs there take longer.
        names = [*MIXES] if runtime == "sim" else ["faults", "transactions"]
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
            drawn = mix.draws != "nothing"
            for workload in workloads or ((CHOSEN_BY_SEED,) if drawn else WORKLOADS):
                specs = [replace(spec, seed=base.seed + number) for number in range(seeds)]
                turns = mix.workloads if workload == CHOSEN_BY_SEED else (workload,)
                if turns:
                    specs = [replace(it, workload=turns[it.seed % len(turns)]) for it in specs]
                if drawn:
                    specs = [swarm(item, run.system, nemeses=mix.draws == "all") for item in specs]
                if mix.nodes is not None:
                    specs = [replace(item, nodes=mix.nodes) for item in specs]
                if workload != CHOSEN_BY_SEED:
                    specs = [replace(item, workload=workload) for item in specs]
                yield Cell(bug, name, spec.nemeses, workload, tuple(specs))
