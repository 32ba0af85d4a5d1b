"""Gives each seed its run, for ``--test-count``, ``--swarm``, ``--guided`` and ``harness zoo``."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from enum import Enum, auto
from itertools import count

from harness.core.plan import RunSpec
from harness.runs.plan.system import System
from harness.series.choice.guided import guided_runs
from harness.series.choice.swarm import swarm, with_enough_nodes


class Draws(Enum):
    """What each seed chooses, of the options that the user has not set."""

    NOTHING = auto()
    SETTINGS = auto()
    """The cluster size, the rate, the clients, the time-outs, the options and the workload."""
    FAULTS = auto()
    """The settings, and some of the faults."""
    SMALL_RUNS = auto()
    """The same, but with small clusters and frequent faults."""


def runs_of(
    spec: RunSpec, system: System, draws: Draws, workloads: Sequence[str] = ()
) -> Iterator[RunSpec]:
    """Yields runs without end, from the seed of ``spec``. They take turns with ``workloads``."""
    guided = guided_runs(spec, system) if draws is Draws.SMALL_RUNS else None
    for seed in count(spec.seed):
        run = replace(spec, seed=seed)
        if workloads:  # The other settings must fit the workload.
            run = replace(run, workload=workloads[seed % len(workloads)])
        if draws is Draws.NOTHING:
            yield run
            continue
        drawn = next(guided) if guided else swarm(run, system, nemeses=draws is Draws.FAULTS)
        drawn = replace(drawn, workload=run.workload) if workloads else drawn
        yield with_enough_nodes(drawn, spec.nodes)
