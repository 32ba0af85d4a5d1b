"""``--guided``: a swarm of small runs with dense faults, in which the nemeses take turns.

The runs do not depend on earlier results, because variations of the runs that reached rare states
found the seeded bugs no sooner. Of 32 searches of up to 20 processor seconds for three bugs, 23
found their bug with such variations, and 26 without. Longer searches were not compared.
``python -m benchmarks.guided`` compares ``--guided`` with ``--swarm``.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from itertools import count

from harness.core.plan import RunSpec
from harness.core.protocols import FitsSmallRuns
from harness.core.traits import NemesisTraits, WorkloadTraits
from harness.core.transactions import TRANSACTION_MODELS, TXN
from harness.core.util.rng import derive
from harness.runs.plan import plugins
from harness.runs.plan.branches import Branch
from harness.runs.plan.system import ClientKind, System
from harness.series.choice.search_space import unless_given
from harness.series.choice.swarm import fitting_sizes, swarm

FIRST_FAULT_MS = 300
"""A run branches at this time, so that its faults begin without the usual warm-up."""
NEMESES = (3, 4, 5, 6)
"""A run has one of these numbers of nemeses."""
MANY_NEMESES = 8
"""With at least this number of nemeses to choose from, every second run has only one.

Other faults can hide a bug. For example, a new election frees a leader that is stuck.
"""
CANDIDATES = 24
"""The settings of a run with one nemesis are the best of this number of random ones."""
SMALL_SHARE = 0.7
"""The share of the runs that have an option of :class:`FitsSmallRuns`."""
TRANSACTIONS_SHARE = 0.12
"""The share of the runs with a workload of transactions, if the target has them."""


class GuidedSearch:
    """Chooses runs. They depend only on the options and the seed."""

    def __init__(self, spec: RunSpec, system: System) -> None:
        self._spec = spec
        self._system = system
        self._rng = derive(spec.seed, "guided")
        self._seeds = count(spec.seed)
        self._numbers = count()
        self._weights = {name: _weight(name) for name in spec.nemeses}
        self._transactions = _transaction_workloads(spec, system)
        self._small = _small_options(spec, system)
        self._tried: Counter[str] = Counter()
        """For each nemesis, the number of runs that had it."""
        self._alone: dict[str, list[RunSpec]] = {name: [] for name in spec.nemeses}
        """For each nemesis, the runs that had no other."""

    def next(self) -> RunSpec:
        """The next run. It may have too few nodes for its nemeses."""
        is_alone = len(self._spec.nemeses) >= MANY_NEMESES and next(self._numbers) % 2 == 1
        spec = self._with_one_nemesis() if is_alone else self._new()
        self._tried.update(spec.nemeses)
        return spec

    def _drawn(self) -> RunSpec:
        spec = replace(self._spec, seed=next(self._seeds))
        rng = derive(spec.seed, "guided/transactions")
        if self._transactions and rng.random() < TRANSACTIONS_SHARE:
            spec = unless_given(spec, workload=rng.choice(self._transactions))
        return swarm(spec, self._system)

    def _new(self) -> RunSpec:
        """A small run with dense faults, because such a run tries the most in a second."""
        rng = self._rng
        weights = self._weights
        drawn = self._drawn()
        # The nemeses take turns, so that even a short search has them all.
        turns = sorted(weights, key=lambda name: (self._tried[name] / weights[name], rng.random()))
        spec = unless_given(
            drawn,
            nodes=rng.choice(fitting_sizes((3, 3, 3, 4, 5), drawn, self._system)),
            rate=rng.choice((20.0, 50.0, 50.0, 100.0)),
            election_timeout_ms=rng.choice(((100, 150), (100, 300))),
            intensity="brutal",
        )
        nemeses = tuple(sorted(turns[: rng.choice(NEMESES)]))
        small = [option for option in self._small if rng.random() < SMALL_SHARE]
        branches = (str(Branch(FIRST_FAULT_MS, spec.seed)),) if nemeses else ()
        return replace(spec, nemeses=nemeses, options=(*drawn.options, *small), branches=branches)

    def _with_one_nemesis(self) -> RunSpec:
        """A run of the nemesis whose turn it is, with settings that it has not had yet."""

        def turn(name: str) -> tuple[float, float]:
            return (len(self._alone[name]) + 1) / self._weights[name], self._rng.random()

        nemesis = min(self._weights, key=turn)
        had = {setting for spec in self._alone[nemesis] for setting in _settings(spec)}

        def novelty(spec: RunSpec) -> int:
            is_revealing = WorkloadTraits.of(plugins.workload(spec.workload)).is_revealing
            return len(_settings(spec) - had) + int(is_revealing)

        best = max((self._new() for _ in range(CANDIDATES)), key=novelty)
        spec = replace(best, nemeses=(nemesis,))
        self._alone[nemesis].append(spec)
        return spec


def _weight(name: str) -> int:
    family, _ = plugins.variant_of(name)
    return NemesisTraits.of(plugins.nemesis(family)).weight


def _transaction_workloads(spec: RunSpec, system: System) -> list[str]:
    """The workloads of transactions that may replace a workload without transactions."""
    # The transactions of the user's own client would need a level and a promise of their own.
    if system.client is not ClientKind.BUILT_IN or spec.workload in TRANSACTION_MODELS:
        return []
    if TXN not in getattr(system.target, "functions", ()):
        return []
    possible = system.workloads(spec.promise)
    return [name for name in TRANSACTION_MODELS if name in possible]


def _small_options(spec: RunSpec, system: System) -> list[str]:
    """The target's options for small runs, except those that the user has set."""
    target = system.target
    if not isinstance(target, FitsSmallRuns):
        return []
    given = {option.partition("=")[0] for option in spec.options}
    return [option for option in target.for_small_runs if option.partition("=")[0] not in given]


def _settings(spec: RunSpec) -> set[object]:
    """The size of the cluster, the workload, and the options of the target."""
    return {spec.nodes, spec.workload, *spec.options}
