"""Continues a run of the runtime ``vm`` from a snapshot, with other random choices."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from harness.core.run import RunRecord
from harness.core.util.rng import derive
from harness.optional.explain.continuations import Continuations, margin_ns, result_of
from harness.optional.vm.messages import Order
from harness.optional.vm.recipe import Repetition
from harness.optional.vm.replay import is_same_until
from harness.runs.execute import run_quietly


@dataclass(frozen=True, slots=True)
class VmContinuations(Continuations):
    """A continuation has no result if it differs from ``original`` before its moment."""

    original: RunRecord
    run: Repetition

    def _work(
        self, at_ns: int, numbers: range, out: Path, send: Callable[[bool | None], None]
    ) -> None:
        end = Order(self.found_ns + margin_ns(self.plan), ends_load=True)
        for number in numbers:
            seed = derive(self.plan.spec.seed, f"continuation/{at_ns}/{number}").getrandbits(32)
            run = replace(self.run, orders=(Order(at_ns, seed=seed), end))
            record = run_quietly(run, out, checkers=[self.wanted.checker])
            is_exact = is_same_until(self.original, record, at_ns)
            send(result_of(record, self.wanted) if is_exact else None)
