"""Swarm testing: each seed chooses its own faults and settings (Groce et al., ISSTA 2012).

Runs with only some of the faults often find more than runs with all faults, because one fault can
hide the effect of another.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace
from typing import Any

from harness.checker.checks.registry import checks_for_promise
from harness.core.errors import HarnessError, UsageError
from harness.core.plan import RunSpec
from harness.core.protocols import HasFunctions, HasHarmlessChoices
from harness.core.rng import derive
from harness.core.transactions import TRANSACTION_MODELS
from harness.engine import PreparedRun
from harness.runs.plan.prepare import make_nemeses, make_schedule, make_workload
from harness.runs.plan.requirements import check_functions
from harness.runs.plan.system import target_kind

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
ANY_WORKLOAD = frozenset((*WORKLOADS, *TRANSACTION_MODELS))


def possible_workloads(run: PreparedRun) -> frozenset[str]:
    """The workloads that can replace that of a run, because they fit its target and its promise."""
    spec = run.plan.spec
    if spec.maelstrom or (spec.client and not isinstance(run.target, HasFunctions)):
        return frozenset()  # A program does not say which functions it has.

    def fits(name: str) -> bool:
        try:
            workload = make_workload(replace(spec, workload=name), run.target)
            check_functions(workload, run.target)
            checks_for_promise(spec.promise, workload.checkers)
        except HarnessError:
            return False
        return True

    return frozenset(filter(fits, ANY_WORKLOAD))


def with_enough_nodes(spec: RunSpec, given: int) -> RunSpec:
    """Returns to the user's number of nodes if a nemesis needs more than were chosen."""
    try:
        if spec.nodes < given:
            make_schedule(replace(spec, branches=()), make_nemeses(spec.nemeses))
    except UsageError:
        return replace(spec, nodes=given)
    return spec


def swarm(
    spec: RunSpec, *, nemeses: bool = True, workloads: Collection[str] = ANY_WORKLOAD
) -> RunSpec:
    """Returns a copy of the spec with the faults, workload and settings that its seed chooses.

    The copy has at least one of the given nemeses. Options of the target that the user has set are
    not changed. A workload of transactions stays, and the seed chooses the ``--txn-*`` options that
    have their default values.

    Args:
        nemeses: whether the seed also chooses among the nemeses, and their intensity.
        workloads: those that the seed may choose (:func:`possible_workloads`).

    Raises:
        UsageError: there is no such target.
    """
    rng = derive(spec.seed, "swarm")
    # Every value is always drawn, so that one choice cannot change the next.
    nodes, concurrency = rng.choice(NODES), rng.choice(CONCURRENCY)
    rate, election, workload = rng.choice(RATES), rng.choice(ELECTIONS), rng.choice(WORKLOADS)
    if workload not in workloads:
        others = [it for it in WORKLOADS if it in workloads] or [spec.workload]
        workload = derive(spec.seed, "swarm/workload").choice(others)
    intensity = rng.choice(INTENSITIES)
    burst = derive(spec.seed, "swarm/burst").choice(BURSTS)
    if derive(spec.seed, "swarm/closed").random() < CLOSED:
        rate, concurrency = 0.0, min(CONCURRENCY)
    share = rng.choice(SHARES)
    kept = tuple(name for name in spec.nemeses if rng.random() < share)
    if not kept and spec.nemeses:
        kept = (rng.choice(spec.nemeses),)
    if not nemeses:
        kept, intensity = spec.nemeses, spec.intensity
    options = tuple(_options(spec))
    if spec.workload in TRANSACTION_MODELS:
        workload, spec = spec.workload, replace(spec, **_shape(spec))
    return replace(
        spec,
        nodes=spec.nodes if spec.names else nodes,
        concurrency=concurrency,
        rate=rate,
        burst=burst,
        election_timeout_ms=election,
        workload=workload,
        nemeses=kept,
        intensity=intensity,
        options=(*spec.options, *options),
    )


def _shape(spec: RunSpec) -> dict[str, Any]:
    return {
        name: derive(spec.seed, f"swarm/{name}").choice(values)
        for name, values in TRANSACTIONS.items()
        if getattr(spec, name) == getattr(RunSpec(), name)
    }


def _options(spec: RunSpec) -> Iterator[str]:
    """Chooses values for the target's options, except those that change its promises."""
    target = target_kind(spec)
    if not isinstance(target, HasHarmlessChoices):
        return
    given = {option.partition("=")[0] for option in spec.options}
    for name, values in target.choices.items():
        # Each option has its own random stream, so that a new option cannot change the others.
        drawn = derive(spec.seed, f"swarm/{name}").choice((values[0], *values))
        if name in target.harmless and name not in given and drawn != values[0]:
            yield f"{name}={drawn}"
