"""Clusters in memory that are checked through their traces."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from harness.checker.checks.registry import CHECKERS
from harness.checker.raft.invariants.checks import INVARIANTS
from harness.core.operations import History
from harness.core.protocols import Evidence, Limits
from harness.core.verdict import CheckResult
from harness.target.node import Node
from tests.datadriven.world import Invariants, World

NAMES = tuple(check.name for check in INVARIANTS)


class NoChecks(Invariants):
    """Replaces :class:`Invariants` and checks nothing, so that only the traces are judged."""

    def look(self, name: str, node: Node) -> None:
        pass


class Recording:
    """Creates a :class:`World`, and judges its traces afterwards.

    Only with ``checks`` does the world also check its nodes during the run.
    """

    def __init__(self, *, checks: bool = False) -> None:
        self.checks = checks
        self.worlds: list[World] = []

    def __call__(self, timeouts: dict[str, tuple[int, int]], **rest: Any) -> World:
        self.worlds.append(World(timeouts, **rest))
        if not self.checks:
            self.worlds[-1].invariants = NoChecks()
        return self.worlds[-1]

    def judged(self, folder: Path) -> dict[str, CheckResult]:
        (world,) = self.worlds
        paths = {name: folder / f"{name}.jsonl" for name in world.traces}
        for name, path in paths.items():
            path.write_text(world.traces[name].getvalue())
        evidence = Evidence(History(()), tuple(paths), traces=paths)
        return {name: CHECKERS[name].check(evidence, Limits()) for name in NAMES}
