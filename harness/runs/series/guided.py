"""Guided search: keeps the runs that reach rare states, and varies them (docs/reference-raft.md).

For each state, the search keeps the run that reached it most often for its work. To make a new run,
it chooses a rare state. Then it either repeats the kept run up to this state and continues with
other faults, or changes some of its options. Each run has its own command, which repeats it.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import count

from harness.core.plan import RunSpec
from harness.core.protocols import FitsSmallRuns
from harness.core.rng import derive
from harness.core.traits import NemesisTraits
from harness.core.transactions import TRANSACTION_MODELS, TXN
from harness.core.verdict import ExitCode
from harness.reports.words import counted
from harness.runs.plan import plugins
from harness.runs.plan.branches import Branch, before, last_branch_ms
from harness.runs.plan.system import ClientKind, System
from harness.runs.series.repertoire import unless_given
from harness.runs.series.swarm import fitting_sizes, swarm, with_enough_nodes
from harness.suites.campaign import RunSummary, State

FIRST_RUNS = 8
"""The number of runs before the first variation."""
NEW_SHARE = 0.25
"""The share of the later runs that are not variations."""
BRANCH_SHARE = 0.6
"""The share of the variations that repeat the kept run up to its rare state."""
EARLY_MS = (0, 0, 10, 100)
"""How long before the state a variation branches, so that a fault can hit what leads to it."""
FIRST_FAULT_MS = 300
"""A new run branches at this time, so that its faults begin without the usual warm-up."""
NEMESES = (3, 4, 5, 6)
"""A new run has one of these numbers of nemeses."""
MOST_NEMESES = 7
SMALL_SHARE = 0.7
"""The share of the new runs that have an option of :class:`FitsSmallRuns`."""
TRANSACTIONS_SHARE = 0.12
"""The share of the new runs with a workload of transactions, if the target has them."""
ALONE_EVERY = 2
"""With more than :data:`MOST_NEMESES`, one in this number of runs has only one nemesis.

Other faults can hide a bug. For example, a new election frees a leader that is stuck.
"""
CANDIDATES = 24
"""The settings of a run with one nemesis are the best of this number of random ones."""
SETTINGS = ("nodes", "rate", "concurrency", "burst", "election_timeout_ms", "intensity")
MOST_AT_ONCE = 64
"""The most runs that take place at the same time."""


@dataclass(frozen=True, slots=True)
class _Kept:
    """A run that reached a state at these times. A higher score means more often for its work."""

    spec: RunSpec
    times_ms: Sequence[int]
    score: float


class GuidedSearch:
    """Chooses each run from the results of the earlier ones.

    The runs depend only on the options and the seed, and not on the number of cores.
    It must get their results in order.
    """

    def __init__(self, spec: RunSpec, runs: int, system: System) -> None:
        self._results: deque[RunSummary] = deque()
        self._made: set[RunSpec] = set()
        self._spec, self._runs, self._system = spec, runs, system
        self._rng = derive(spec.seed, "guided")
        self._seeds = count(spec.seed)
        self._learned = self._last_new = 0
        self._reached: Counter[State] = Counter()
        """For each state, the number of runs that reached it or were meant to."""
        self._kept: dict[State, _Kept] = {}
        self._tried: Counter[str] = Counter()
        """For each nemesis, the number of runs that had it."""
        self._weights: dict[str, int] = {
            it: NemesisTraits.of(plugins.nemesis(plugins.variant_of(it)[0])).weight
            for it in spec.nemeses
        }
        target, given = system.target, {it.partition("=")[0] for it in spec.options}
        small = target.for_small_runs if isinstance(target, FitsSmallRuns) else ()
        # The transactions of the user's own client would need a level and a promise of their own.
        offered = system.client is ClientKind.BUILT_IN and TXN in getattr(target, "functions", ())
        other = offered and spec.workload not in TRANSACTION_MODELS
        workloads = system.workloads(spec.promise)
        self._transactions = [it for it in TRANSACTION_MODELS if other and it in workloads]
        self._small = [it for it in small if it.partition("=")[0] not in given]
        self._alone: dict[str, list[RunSpec]] = {it: [] for it in spec.nemeses}
        """For each nemesis, the runs that had no other."""

    def next(self) -> RunSpec | None:
        """The next run. None if there is none, or if it depends on a run that has not ended."""
        if (number := len(self._made)) == self._runs:
            return None
        # The latest runs are ignored even if they have ended, because that depends on chance.
        while self._learned < number - min(MOST_AT_ONCE, 2 + number // 16):
            if not self._results:
                return None
            self._learn()
        if len(self._spec.nemeses) > MOST_NEMESES and number % ALONE_EVERY == ALONE_EVERY - 1:
            spec = self._with_one_nemesis()
        elif number < FIRST_RUNS or not self._kept or self._rng.random() < NEW_SHARE:
            spec = self._new()
        else:
            spec = self._varied(self._promising())
        spec = with_enough_nodes(spec, self._spec.nodes)
        if spec in self._made:
            spec = replace(spec, seed=next(self._seeds))
        self._made.add(spec)
        self._tried.update(spec.nemeses)
        return spec

    def learn(self, run: RunSummary) -> None:
        """Receives the next result."""
        self._results.append(run)

    def progress(self) -> str:
        """How many states the ended search has reached, and whether it still found new ones."""
        while self._results:
            self._learn()
        if not self._reached:
            return ""
        states = counted(len(self._reached), "state")
        return f"The search reached {states}. The last new one was in run {self._last_new}."

    def _learn(self) -> None:
        """Takes in the next result."""
        run = self._results.popleft()
        self._learned += 1
        if run.coverage is None:
            return
        if not self._reached.keys() >= run.coverage.states.keys():
            self._last_new = self._learned
        self._reached.update(run.coverage.states.keys())
        # Variations of a run that failed or was inconclusive would mostly end in the same way.
        if run.exit_code is ExitCode.VALID:
            for state, times in run.coverage.states.items():
                score = len(times) / run.coverage.work
                if state not in self._kept or score > self._kept[state].score:
                    self._kept[state] = _Kept(run.spec, times, score)

    def _promising(self) -> _Kept:
        """A kept run. Each group of states has the same chance, and rare states are preferred."""
        groups: dict[object, list[State]] = defaultdict(list)
        for state in self._kept:
            groups[state[0]].append(state)
        states = self._rng.choice([*groups.values()])
        (state,) = self._rng.choices(states, [self._reached[it] ** -2 for it in states])
        self._reached[state] += 1  # so that a state which was mere luck loses its weight
        return self._kept[state]

    def _drawn(self) -> RunSpec:
        spec = replace(self._spec, seed=next(self._seeds))
        rng = derive(spec.seed, "guided/transactions")
        if self._transactions and rng.random() < TRANSACTIONS_SHARE:
            spec = unless_given(spec, workload=rng.choice(self._transactions))
        return swarm(spec, self._system)

    def _new(self) -> RunSpec:
        """A small run with dense faults, because such a run reaches the most states in a second."""
        rng, drawn, weights = self._rng, self._drawn(), self._weights
        # The nemeses take turns, so that even a short search has them all.
        turns = sorted(weights, key=lambda it: (self._tried[it] / weights[it], rng.random()))
        spec = unless_given(
            drawn,
            nodes=rng.choice(fitting_sizes((3, 3, 3, 4, 5), drawn, self._system)),
            rate=rng.choice((20.0, 50.0, 50.0, 100.0)),
            election_timeout_ms=rng.choice(((100, 150), (100, 300))),
            intensity="brutal",
        )
        spec = replace(
            spec,
            nemeses=tuple(sorted(turns[: rng.choice(NEMESES)])),
            options=(*drawn.options, *(it for it in self._small if rng.random() < SMALL_SHARE)),
        )
        return self._without_warm_up(spec)

    def _with_one_nemesis(self) -> RunSpec:
        """A run of the nemesis whose turn it is, with settings that this nemesis has not had yet.

        The workload ``append`` is preferred, because it shows lost writes, repeated writes and
        stale reads.
        """
        rng, weights, alone = self._rng, self._weights, self._alone
        name = min(weights, key=lambda it: ((len(alone[it]) + 1) / weights[it], rng.random()))
        had = set[object]().union(*map(_settings, alone[name]))

        def novelty(spec: RunSpec) -> int:
            return len(_settings(spec) - had) + (spec.workload == "append")

        spec = max((self._new() for _ in range(CANDIDATES)), key=novelty)
        alone[name].append(replace(spec, nemeses=(name,)))
        return alone[name][-1]

    def _without_warm_up(self, spec: RunSpec) -> RunSpec:
        first = (str(Branch(FIRST_FAULT_MS, spec.seed)),) if spec.nemeses else ()
        return replace(spec, branches=first)

    def _varied(self, kept: _Kept) -> RunSpec:
        rng, last_ms = self._rng, last_branch_ms(kept.spec)
        times = [it for it in kept.times_ms if FIRST_FAULT_MS < it < last_ms]
        if times and kept.spec.nemeses and rng.random() < BRANCH_SHARE:
            at_ms = max(FIRST_FAULT_MS, rng.choice(times) - rng.choice(EARLY_MS)) + 1
            return self._branched(before(kept.spec, at_ms), at_ms)
        return self._without_warm_up(self._changed(kept.spec))

    def _branched(self, spec: RunSpec, at_ms: int) -> RunSpec:
        """The same run up to a moment, and then other faults, often of a further nemesis."""
        others = [it for it in self._spec.nemeses if it not in spec.nemeses]
        adds = others and len(spec.nemeses) < MOST_NEMESES and self._rng.random() < 0.7
        branch = Branch(at_ms, next(self._seeds), self._rng.choice(others) if adds else "")
        nemeses = tuple(sorted(filter(None, (*spec.nemeses, branch.added))))
        return replace(spec, nemeses=nemeses, branches=(*spec.branches, str(branch)))

    def _changed(self, kept: RunSpec) -> RunSpec:
        """A run that differs from ``kept`` in its workload and in one or two other ways."""
        rng, drawn = self._rng, self._drawn()
        spec = replace(kept, workload=drawn.workload)
        for _ in range(rng.randint(1, 2)):
            match rng.choice(("seed", "setting", "options", "add", "add", "remove", "mix")):
                case "seed":
                    spec = replace(spec, seed=drawn.seed)
                case "setting":
                    name = rng.choice(SETTINGS)
                    spec = replace(spec, **{name: getattr(drawn, name)})
                case "options":
                    spec = replace(spec, options=drawn.options)
                case "add":
                    spec = self._with(spec, self._spec.nemeses)
                case "remove" if len(spec.nemeses) > 1:
                    rest = rng.sample(spec.nemeses, len(spec.nemeses) - 1)
                    spec = replace(spec, nemeses=tuple(sorted(rest)))
                case "mix":
                    spec = self._with(spec, self._promising().spec.nemeses)
        return spec

    def _with(self, spec: RunSpec, nemeses: Sequence[str]) -> RunSpec:
        """Adds one of these nemeses. If there are too many then, it replaces another one."""
        others = [it for it in nemeses if it not in spec.nemeses]
        if not others:
            return spec
        rest = self._rng.sample(spec.nemeses, min(len(spec.nemeses), MOST_NEMESES - 1))
        return replace(spec, nemeses=tuple(sorted((*rest, self._rng.choice(others)))))


def _settings(spec: RunSpec) -> set[object]:
    """The size of the cluster, the workload, and the options of the target."""
    return {spec.nodes, spec.workload, *spec.options}
