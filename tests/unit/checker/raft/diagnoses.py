"""Runs that consist of given traces, for the tests of the diagnosis."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from harness.core import findings
from harness.core.cluster.machine_clocks import ClockReading, MachineClock
from harness.core.operations import History
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.optional.raft_rules.diagnose import first_breach
from harness.optional.raft_rules.rule import Breach
from tests.datadriven.chaos import Chaos, drawn
from tests.datadriven.world import Breach as WorldBreach
from tests.datadriven.world import World
from tests.unit.checker.make import write_traces
from tests.unit.reports import records

END = 10**15
LOSS = Anomaly(findings.LOST_WRITE, "A write is lost.", at_ns=END)


def run_of(folder: Path, lines: Iterable[Mapping[str, Any]], error_ns: int = 0) -> RunRecord:
    """A run without operations and faults. ``error_ns`` is the error of each node's clock."""
    traces = write_traces(folder, sorted(lines, key=lambda line: line["t"]))
    clock = MachineClock([ClockReading(END - error_ns, END + error_ns, END, final=True)])
    return replace(
        records.valid(),
        plan=replace(records.PLAN, nodes=tuple(sorted(traces))),
        history=History(()),
        faults=(),
        results=(),
        roles=(),
        traces=traces,
        machine_clocks=dict.fromkeys(traces, clock) if error_ns else {},
    )


def diagnosed(folder: Path, lines: Iterable[Mapping[str, Any]], error_ns: int = 0) -> Breach | None:
    """The cause of a violation that comes after all lines."""
    return first_breach(run_of(folder, lines, error_ns), LOSS)


def lines_of(world: World) -> list[dict[str, Any]]:
    """The lines of all traces of a cluster in memory."""
    return [
        json.loads(row) for file in world.traces.values() for row in file.getvalue().splitlines()
    ]


def assert_breach(found: Breach | None, expected: str) -> None:
    """``expected`` has the ids of a rule and of its hints. It is empty if no rule is broken."""
    words = found and found.cause().words
    ids = [found.rule.id, *(it.id for it in found.hints)] if found else []
    assert ids == expected.split(), f"{ids}: {words}"


def label(parameter: object) -> str:
    return parameter if isinstance(parameter, str) else ""


def traces(
    seed: int, *bugs: str, members: bool = False, events: int = 1_500
) -> list[dict[str, Any]]:
    chaos = Chaos(3 + seed % 3, bugs, seed, members=members)
    with suppress(WorldBreach):
        chaos.play(drawn(seed, events))
    return lines_of(chaos.world)
