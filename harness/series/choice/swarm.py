"""Swarm testing: each seed chooses its own faults and settings (Groce et al., ISSTA 2012).

Runs with only some of the faults often find more than runs with all faults, because one fault can
hide the effect of another.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from harness.core.plan import RunSpec
from harness.core.protocols import HasHarmlessChoices
from harness.core.transactions import TRANSACTION_MODELS
from harness.core.util.rng import derive
from harness.runs.plan.all_faults import suits_services
from harness.runs.plan.schedule import can_plan
from harness.runs.plan.system import ClientKind, System
from harness.series.choice.search_space import (
    SIZES,
    STRICTER,
    fits_client,
    has_fixed_nodes,
    stands_alone,
    unless_given,
)

NODES = (3, 3, 4, 5, 5, 7)
CONCURRENCY = (4, 8, 10, 10, 20)
RATES = (20.0, 50.0, 100.0, 100.0, 300.0)
BURSTS = (1, 1, 1, 4)
CLOSED = 0.03
"""The share of seeds whose clients send the next request as soon as they have an answer.

Only such clients notice stale reads that are possible for just a few milliseconds. The share is
small, because these runs take ten times as long.
"""
ELECTIONS = ((100, 300), (100, 300), (150, 300), (100, 150), (300, 600))
INTENSITIES = ("calm", "normal", "brutal", "brutal")
WORKLOADS = (
    *("register", "register", "set", "append", "counter"),
    *("cas-register", "queue", "lock", "bank", "unique-ids"),
)
STREAMS = ("log", "watch")
"""Few clients can run these. They are drawn separately, so other systems' seeds do not change."""
TRANSACTIONS = {
    "txn_length": (2, 4, 4, 8),
    "txn_keys": (2, 4, 8, 8, 32),
    "txn_contention": (0.0, 1.0, 1.0, 2.0),
    "txn_reads": (0.3, 0.5, 0.5, 0.8),
    "txn_pause_ms": (0.0, 10.0, 10.0, 30.0),
}
SHARES = (0.15, 0.3, 0.5)
"""Each run chooses one of these probabilities, and keeps each nemesis with this probability.

With all nemeses at once, few operations succeed, and little is tested.
"""


def fitting_sizes(wanted: Sequence[int], spec: RunSpec, system: System) -> Sequence[int]:
    """The numbers of nodes to draw from. The user's own servers get only those of a suite."""
    if spec.names or has_fixed_nodes(spec, system):
        return [spec.nodes] * len(wanted)  # The same length keeps the later draws the same.
    if stands_alone(spec, system):
        return [1]
    return [size for size in wanted if size in SIZES or system.client is ClientKind.BUILT_IN]


def with_enough_nodes(spec: RunSpec, given: int) -> RunSpec:
    """Returns to the user's number of nodes if a nemesis needs more than were chosen."""
    is_enough = spec.nodes >= given or can_plan(spec, spec.nemeses)
    return spec if is_enough else replace(spec, nodes=given)


def swarm(spec: RunSpec, system: System, *, nemeses: bool = True) -> RunSpec:
    """Returns a copy of the spec with the faults, workload and settings that its seed chooses.

    The copy has at least one of the given nemeses. Other options that the user has set are
    not changed. A workload outside :data:`WORKLOADS` stays, because another one may demand more
    than the system promises. For transactions, the seed chooses the unset ``--txn-*`` options.

    Args:
        nemeses: whether the seed also chooses among the nemeses, and their intensity.
    """
    rng = derive(spec.seed, "swarm")
    # Every value is always drawn, so that one choice cannot change the next.
    nodes = rng.choice(fitting_sizes(NODES, spec, system))
    concurrency = rng.choice(CONCURRENCY)
    rate = rng.choice(RATES)
    election = rng.choice(ELECTIONS)
    workload = _workload(spec, rng.choice(WORKLOADS), system)
    intensity = rng.choice(INTENSITIES)
    burst = derive(spec.seed, "swarm/burst").choice(BURSTS)
    if derive(spec.seed, "swarm/closed").random() < CLOSED:
        rate = 0.0
        concurrency = min(CONCURRENCY)
    share = rng.choice(SHARES)
    if nemeses and spec.services:
        unfit = [name for name in spec.optional if not suits_services(name, spec, system)]
        spec = replace(spec, nemeses=tuple(name for name in spec.nemeses if name not in unfit))
    kept = tuple(name for name in spec.nemeses if rng.random() < share)
    if not kept and spec.nemeses:
        kept = (rng.choice(spec.nemeses),)
    if not nemeses:
        kept = spec.nemeses
        intensity = spec.intensity
    options = tuple(_options(spec, system.target))
    if spec.workload in TRANSACTION_MODELS:
        spec = unless_given(spec, **_shape(spec))
    return unless_given(
        replace(spec, nemeses=kept, options=(*spec.options, *options)),
        nodes=nodes,
        concurrency=concurrency,
        rate=rate,
        burst=burst,
        election_timeout_ms=election,
        workload=workload,
        intensity=intensity,
    )


def _workload(spec: RunSpec, drawn: str, system: System) -> str:
    """Returns the drawn workload, sometimes a stream, or a substitute that the system can run."""
    if spec.workload not in WORKLOADS:
        return spec.workload
    possible = [name for name in system.workloads(spec.promise) if fits_client(name, system)]
    if drawn in STRICTER and drawn not in possible:
        weaker, _ = STRICTER[drawn]
        drawn = weaker
    usual = [name for name in WORKLOADS if name in possible]
    streams = [name for name in STREAMS if name in possible]
    if streams:
        second_draw = derive(spec.seed, "swarm/streams").choice(usual + streams)
        if second_draw in streams:
            return second_draw
    if drawn in possible:
        return drawn
    return derive(spec.seed, "swarm/workload").choice(usual or [spec.workload])


def _shape(spec: RunSpec) -> dict[str, Any]:
    return {
        name: derive(spec.seed, f"swarm/{name}").choice(values)
        for name, values in TRANSACTIONS.items()
    }


def _options(spec: RunSpec, target: object) -> Iterator[str]:
    """Chooses values for the target's options, except those that change its promises."""
    if not isinstance(target, HasHarmlessChoices):
        return
    given = {option.partition("=")[0] for option in spec.options}
    for name, values in target.choices.items():
        # Each option has its own random stream, so that a new option cannot change the others.
        default = values[0]
        drawn = derive(spec.seed, f"swarm/{name}").choice((default, *values))
        if name in target.harmless and name not in given and drawn != default:
            yield f"{name}={drawn}"
