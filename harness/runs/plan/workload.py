"""Makes the workload of a run."""

from __future__ import annotations

from typing import Any

from harness.checker.models.registry import parse_model
from harness.core.errors import UsageError
from harness.core.history.payloads import FILLING_SHARE, LARGE
from harness.core.plan import RunSpec
from harness.core.protocols import HasFunctions, Target, Workload, WorkloadOptions
from harness.core.traits import TargetTraits, WorkloadTraits
from harness.core.transactions import TRANSACTION_MODELS
from harness.core.util.rng import derive
from harness.runs.plan import plugins
from harness.workloads.definitions import define_functions


def workload_kind(spec: RunSpec) -> Any:
    """The class of the workload. Raises UsageError if it is unknown."""
    if spec.maelstrom:
        kind = plugins.load("targets", "maelstrom").workload_classes[spec.workload]
        define_functions(kind)
        return kind
    if plugins.names_an_application(spec.workload):
        return plugins.workload(spec.workload)
    return plugins.load("workloads", spec.workload)


def filling_share(spec: RunSpec) -> float:
    """The part of the time limit that has no faults, because the workload fills the store."""
    fills = spec.dataset == LARGE and WorkloadTraits.of(workload_kind(spec)).fills
    return FILLING_SHARE if fills else 0.0


def make_workload(spec: RunSpec, target: Target | None = None) -> Workload:
    """Creates the workload. The workload does not call optional functions that the target lacks.

    Raises:
        UsageError: the workload, its model or one of its checks is unknown.
    """
    kind = workload_kind(spec)
    functions = target.functions if isinstance(target, HasFunctions) else kind.functions
    options = WorkloadOptions(
        nodes=spec.called_nodes,
        concurrency=spec.concurrency,
        lacking=kind.functions - functions,
        txn_length=spec.txn_length,
        txn_keys=spec.txn_keys,
        txn_contention=spec.txn_contention,
        txn_reads=spec.txn_reads,
        short_keys=TargetTraits.of(target).short_keys,
        is_large=spec.dataset == LARGE,
        can_delete=isinstance(target, HasFunctions) and "delete" in functions,
    )
    made: Workload = kind(derive(spec.seed, f"workload/{spec.workload_name}"), options)
    try:
        if made.model is not None and made.model not in TRANSACTION_MODELS:
            parse_model(made.model)
        for name in made.checkers:
            plugins.checker(name)
    except UsageError as error:
        raise UsageError(f"workload {spec.workload}: {error}") from error
    return made
