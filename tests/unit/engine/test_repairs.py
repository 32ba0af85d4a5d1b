"""Tests which exits are repaired, and what the other checks then see."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from harness.analysis.overload import Starvation
from harness.analysis.service import Outage
from harness.checker.service.excuses import Excuses
from harness.checker.service.outages import Outages
from harness.core import findings
from harness.core.cluster import ProcessState
from harness.core.service_events import Recovery
from harness.core.units import SECOND
from harness.core.util.reference_counts import MAY_EXIT_LATER, ReferenceCounts
from harness.core.verdict import REMARK, REPAIRS, Verdict
from harness.engine.liveness import process_watch
from harness.engine.liveness.process_watch import ProcessWatch
from harness.engine.liveness.repairs import (
    MOST_TRIES,
    KnownFailures,
    Repairs,
    recovered_after_repairs,
)
from tests.unit.checker.make import record
from tests.unit.checker.service_evidence import evidence, judged

KNOWN, ALSO_KNOWN, NEW = "error: empty log", "error: no snapshot", "error: bad checksum"


class Node:
    """A server whose next starts fail with ``failures``, on a disk that has some ``tries``."""

    def __init__(self, home, failures, tries=99):
        self.log, self.failures, self.tries = home / "log.txt", [*failures], tries
        self.is_running, self.now_ns, self.asked = True, 0, []
        self.exits = Mock(**{"has_served.return_value": False})
        self.exits.add.return_value.follows = ""
        self.injector = injector = self.exits.injector
        injector.records, injector.repairs, injector.claims = {}, [], ReferenceCounts()
        injector.journal.now = lambda: self.now_ns
        self.repairs = Repairs(self.exits, self, KnownFailures(self.symptom_of, True), 30)
        cluster = SimpleNamespace(nodes=("n1",), processes=self, home=lambda _: home)
        self.processes = ProcessWatch(cluster, self.exits, self.repairs).cluster.processes

    def symptom_of(self, anomaly, _faults):
        return anomaly.detail if anomaly.detail in (KNOWN, ALSO_KNOWN) else ""

    async def repair_crash(self, _node, _message, *, is_new):
        self.asked.append(is_new)
        return f"made try {len(self.asked)}" if len(self.asked) <= self.tries else ""

    async def state(self, _node):
        return ProcessState("running" if self.is_running else "gone", None, 1)

    async def kill(self, _node):
        self.is_running = False

    async def start(self, _node):
        self.is_running = not self.failures
        with self.log.open("a") as log:
            log.write(f"{self.failures.pop(0) if self.failures else 'started'}\n")

    def restart(self, *, kills=True, look_after_s=0):
        """The state that a fault sees in the end."""

        async def restart():
            if kills:
                await self.processes.kill("n1")
            await self.processes.start("n1")
            self.now_ns += look_after_s * SECOND
            return [await self.processes.state("n1") for _ in range(2 * MOST_TRIES)][-1].state

        return asyncio.run(restart())


@pytest.fixture(autouse=True)
def _no_pause(monkeypatch):
    monkeypatch.setattr(process_watch, "RESTART_S", 0)


def test_several_tries_are_one_repair_and_no_crash(tmp_path):
    node = Node(tmp_path, [KNOWN] * 3)
    assert (node.restart(), node.asked) == ("running", [True, False, False])
    node.failures = [KNOWN, ALSO_KNOWN]
    assert (node.restart(), node.asked[3:]) == ("running", [True, True])
    result = judged(node.repairs.made)[REPAIRS]
    assert (result.verdict, result.figures[REPAIRS]) == (Verdict.INVALID, 3)
    assert "3 failed starts" in result.figures[REMARK]
    assert [(one.kind, one.detail) for one in result.anomalies] == [
        (findings.DOES_NOT_START_AGAIN, KNOWN),
        (findings.DOES_NOT_START_AGAIN, ALSO_KNOWN),
    ]
    assert "made try 3" in result.anomalies[0].steps[1]
    assert not node.exits.add.called


@pytest.mark.parametrize(("failures", "repairs"), [([NEW], 0), ([KNOWN, NEW], 1)])
def test_another_message_is_judged_as_usual(tmp_path, failures, repairs):
    node = Node(tmp_path, failures)
    assert (node.restart(), len(node.asked), node.exits.add.call_count) == ("gone", repairs, 1)


@pytest.mark.parametrize(("tries", "asked"), [(2, 3), (99, MOST_TRIES)])
def test_tries_that_do_not_help_end_and_are_no_repair(tmp_path, tries, asked):
    node = Node(tmp_path, [KNOWN, ALSO_KNOWN] * 20, tries)
    assert node.restart() == node.restart(kills=False) == "gone"
    assert (len(node.asked), node.repairs.made, node.exits.add.call_count) == (asked, [], 2)


def test_a_server_that_has_run_for_long_has_crashed(tmp_path):
    node = Node(tmp_path, [KNOWN])
    assert (node.restart(look_after_s=11), node.asked) == ("gone", [])


def test_a_server_that_has_served_is_repaired_only_after_its_next_start(tmp_path):
    node = Node(tmp_path, [KNOWN] * 2)
    node.exits.has_served.return_value = True
    assert (node.restart(), node.exits.add.call_count) == ("gone", 1)
    assert node.restart(kills=False) == "running"


def test_a_server_with_damaged_files_is_left_to_its_fault(tmp_path):
    node = Node(tmp_path, [KNOWN])
    node.injector.claims.of(MAY_EXIT_LATER).take("D1", ["n1"])
    assert (node.restart(), node.asked) == ("gone", [])


@pytest.mark.parametrize(("repairs", "error"), [(1, ""), (0, "not ready")])
def test_a_recovery_gets_its_time_again_only_after_a_repair(repairs, error):
    made, errors = list[str](), ["not ready", ""]

    def recover():
        made.extend(["a try"] * repairs)
        return Recovery(0, 1, 1, error=errors.pop(0))

    result = asyncio.run(recovered_after_repairs(AsyncMock(side_effect=recover), made))
    assert result.error == error


@pytest.mark.parametrize(
    ("repair_s", "is_excused"), [((0, 40), True), ((0, 5), False), ((90, 99), False)]
)
def test_a_repair_excuses_only_its_own_part_of_an_outage(repair_s, is_excused):
    plan, (since_s, until_s) = record(()).plan, repair_s
    plan = replace(plan, spec=replace(plan.spec, max_outage_s=10, recovery_timeout_s=30))
    outages = Outages(
        plan, [], Excuses.of(evidence()), repairs=[(since_s * SECOND, until_s * SECOND)]
    )
    outage = Mock(Outage, since=0, until=60 * SECOND, node=None)
    assert (not outages._exceeded(outage, Starvation())) == is_excused
