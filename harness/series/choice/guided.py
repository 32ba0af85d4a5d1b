"""``--guided``: a swarm of small runs with dense faults, which prefers untried combinations.

The runs do not depend on earlier results, because variations of the runs that reached rare states
found the seeded bugs no sooner. Of 32 searches of up to 20 processor seconds for three bugs, 23
found their bug with such variations, and 26 without. Longer searches were not compared.
``python -m benchmarks.guided`` compares ``--guided`` with ``--swarm``.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from itertools import count
from random import Random

from harness.core.plan import RunSpec
from harness.core.protocols import FitsSmallRuns
from harness.core.transactions import TRANSACTION_MODELS, TXN
from harness.core.util.least_tried import CANDIDATES, least_tried, pairs_of
from harness.core.util.rng import derive
from harness.runs.plan.branches import Branch
from harness.runs.plan.system import ClientKind, System
from harness.series.choice.search_space import unless_given
from harness.series.choice.swarm import fitting_sizes, swarm

FIRST_FAULT_MS = 300
"""A run branches at this time, so that its faults begin without the usual warm-up."""
NEMESES = (3, 1, 4, 1, 5, 1, 6, 1)
"""The runs have these numbers of nemeses in turn.

Other faults can hide a bug. For example, a new election frees a leader that is stuck.
"""
SMALL_SHARE = 0.7
"""The share of the runs that have an option of :class:`FitsSmallRuns`."""
TRANSACTIONS_SHARE = 0.12
"""The share of the runs with a workload of transactions, if the target has them."""


def guided_runs(spec: RunSpec, system: System) -> Iterator[RunSpec]:
    """They depend only on the options and the seed. A run may have too few nodes for its faults."""
    rng, tries = derive(spec.seed, "guided"), Counter[str]()
    transactions = _transaction_workloads(spec, system)
    for turn in count():
        load = replace(spec, seed=spec.seed + turn)
        if transactions and rng.random() < TRANSACTIONS_SHARE:
            load = unless_given(load, workload=rng.choice(transactions))
        nemeses = min(NEMESES[turn % len(NEMESES)], len(spec.nemeses))
        candidates = (_small_run(load, system, nemeses, rng) for _ in range(CANDIDATES))
        run = least_tried(candidates, _pairs, tries.__getitem__)
        tries.update(_pairs(run))
        small = [option for option in _small_options(spec, system) if rng.random() < SMALL_SHARE]
        yield replace(run, options=(*run.options, *small))


def _pairs(spec: RunSpec) -> list[str]:
    """Each nemesis counts with each other one, and with each setting."""
    settings = spec.nodes, spec.workload, *spec.options
    with_settings = (pairs_of((name, one)) for name in spec.nemeses or ("",) for one in settings)
    return [*pairs_of(spec.nemeses), *(pair for (pair,) in with_settings)]


def _small_run(spec: RunSpec, system: System, nemeses: int, rng: Random) -> RunSpec:
    """A small run with dense faults, because such a run tries the most in a second."""
    drawn = replace(swarm(replace(spec, seed=rng.getrandbits(30)), system), seed=spec.seed)
    drawn = unless_given(
        drawn,
        nodes=rng.choice(fitting_sizes((3, 3, 3, 4, 5), drawn, system)),
        rate=rng.choice((20.0, 50.0, 50.0, 100.0)),
        election_timeout_ms=rng.choice(((100, 150), (100, 300))),
        intensity="brutal",
    )
    return replace(
        drawn,
        nemeses=tuple(sorted(rng.sample(spec.nemeses, nemeses))),
        branches=(str(Branch(FIRST_FAULT_MS, spec.seed)),) if nemeses else (),
    )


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
