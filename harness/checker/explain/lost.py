"""Finds the acknowledged changes that a run has lost, as the checks count them."""

from __future__ import annotations

from collections.abc import Sequence

from harness.checker.checks import endings
from harness.checker.checks.losses import Loss
from harness.checker.search.limits import Budget
from harness.core.operations import History, Operation
from harness.core.protocols import Limits


def losses(operations: Sequence[Operation]) -> Sequence[Loss]:
    """The losses for each key. Empty if no check can count them in this history."""
    history = History(operations)
    checks = endings._fitting([*endings._CHECKS][:-1], history)
    return next(filter(None, (it(history, operations, Budget(Limits()))[0] for it in checks)), ())
