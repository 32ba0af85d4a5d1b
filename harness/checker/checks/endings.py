"""The loss checks, which find what objects have lost from only a few of their operations.

Each model names its loss checks (:class:`harness.checker.models.registry.ListedModel`). The full
checks with the same names report the same losses, but look at every operation.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import TypeAlias

from harness.checker.anomalies import writes
from harness.checker.anomalies.losses import Loss, successful
from harness.checker.anomalies.results import Uncheckable, result_of
from harness.checker.checks import banks, counters, elements, grow_only, queues
from harness.checker.checks.dirty_reads import dirty_reads
from harness.checker.logs.check import losses as losses_of_logs
from harness.checker.models.guess import guess
from harness.checker.models.registry import loss_checks
from harness.checker.search.limits import Budget
from harness.columns.selections import by_key, distinct, having, of_form, samples
from harness.core import findings
from harness.core.errors import UsageError
from harness.core.history import logs
from harness.core.operations import History, Operation
from harness.core.protocols import Limits
from harness.core.run import RunRecord
from harness.core.values import Value
from harness.core.verdict import Anomaly, CheckResult

Found: TypeAlias = tuple[Sequence[Loss], Iterable[Anomaly]]
LossCheck: TypeAlias = Callable[[History, Sequence[Operation], Budget], Found]
"""Gets a history, and the operations of the keys that may have lost something."""


def checked(
    names: Iterable[str], history: History, keys: Collection[Value] | None, limits: Limits
) -> Iterator[CheckResult]:
    """The results of some loss checks. Only ``keys`` may have losses. None stands for all keys."""
    suspects = history.operations if keys is None else having(history.operations, "key", keys)
    for check in _fitting(names, history):
        losses, others = check(history, suspects, Budget(limits))
        yield result_of("losses", others, "", None, {}, losses)


def losses_of_run(record: RunRecord) -> Sequence[Loss]:
    """The losses for each key. Banks have none, because balances do not show the lost calls."""
    history = record.history
    names = {it.checker.removesuffix("-in-the-end") for it in record.results} & _CHECKS.keys()
    with suppress(UsageError):  # No model fits.
        names = names or {*loss_checks(record.model or guess(history).models[0])}
    check = next(_fitting(sorted(names - {"bank"}), history), None)
    return check(history, history.operations, Budget(Limits()))[0] if check else ()


def _fitting(names: Iterable[str], history: History) -> Iterator[LossCheck]:
    """The checks that know all called functions. Any other function may have removed data."""
    called = history.called().keys()
    return (check for functions, check in map(_CHECKS.__getitem__, names) if called <= functions)


def _acknowledged(history: History) -> Sequence[Operation]:
    return successful(of_form(history.operations, lambda it: it.call.function.blind))


def _of_registers(history: History, _suspects: Sequence[Operation], _budget: Budget) -> Found:
    keys = writes.endings(history.operations)
    return writes.losses(keys), dirty_reads(keys)


def _of_elements(
    adds: str, history: History, suspects: Sequence[Operation], budget: Budget
) -> Found:
    grown = []
    for item in by_key(suspects).items():
        with suppress(Uncheckable):
            grown.append(grow_only.ending(*item, adds))
    lacking = (it for known in grown for it in elements.missing(known, budget, {}, history.timed))
    vanished = (it for it in lacking if it.kind == findings.VANISHED_ELEMENT)
    if not any(it.lost or it.missing for it in grown):
        return (), vanished
    others = having(_acknowledged(history), "key", [it.key for it in grown], not_=True)
    acknowledged = sum(len(distinct(it, "written")) for it in by_key(others).values())
    acknowledged += sum(len(it.acknowledged) + it.others for it in grown)
    return elements.losses(grown, acknowledged), vanished


def _of_lists(history: History, suspects: Sequence[Operation], budget: Budget) -> Found:
    """A list that is read as one text does not show its elements."""
    reads = (it for it in samples(successful(history.operations)) if it.call.function.reads)
    are_lists = all(isinstance(it.result, tuple | None) for it in reads)
    return _of_elements("append", history, suspects if are_lists else (), budget)


def _of_counters(history: History, suspects: Sequence[Operation], _budget: Budget) -> Found:
    adds = (it.call for it in samples(history.operations) if it.call.function.changes)
    if any(type(it.value) is not int for it in adds):
        return (), ()
    return counters.losses(by_key(suspects), len(_acknowledged(history))), ()


def _of_queues(history: History, _suspects: Sequence[Operation], _budget: Budget) -> Found:
    flows = []
    with suppress(Uncheckable):
        flows = [queues.Flow(*item) for item in by_key(history.operations).items()]
    return queues.losses(flows, len(_acknowledged(history))), ()


def _of_banks(history: History, _suspects: Sequence[Operation], budget: Budget) -> Found:
    return banks.flaws(by_key(history.operations), budget)


def _of_logs(history: History, _suspects: Sequence[Operation], budget: Budget) -> Found:
    return [*losses_of_logs(history, budget)], ()


_CHECKS: Mapping[str, tuple[frozenset[str], LossCheck]] = {
    "register": (writes.FUNCTIONS, _of_registers),
    "set": (frozenset({"add", "read"}), partial(_of_elements, "add")),
    "append": (frozenset({"append", "read"}), _of_lists),
    "counter": (counters.CounterCheck.functions, _of_counters),
    "queue": (queues.QueueCheck.functions, _of_queues),
    "bank": (banks.BankCheck.functions, _of_banks),
    logs.LOG: (logs.REQUIRED | logs.OPTIONAL, _of_logs),
}
"""The loss checks by name, each with the functions that it knows."""
