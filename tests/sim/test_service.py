"""A simulation has the clients, the final reads and the checks of service of any other run."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, replace

import pytest

from harness.core.clients.client_wrapper import ClientWrapper
from harness.core.operations import Call, Completion, Outcome
from harness.core.protocols import TargetOptions
from harness.core.verdict import ExitCode
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.target.adapters.raft import RaftTarget
from tests.support.marks import in_soak


def prepared(**options):
    usual = {"runtime": "sim", "nodes": 3, "rate": 30, "seed": 1, "time_limit": 12}
    return prepare(spec_from(usual | options))


def run(out, **options):
    made = prepared(**options)
    return run_quietly(replace(made, plan=replace(made.plan, adapts=True)), out)


@pytest.mark.parametrize("workload", [in_soak("register"), "set", in_soak("list-append")])
def test_the_correct_raft_passes(tmp_path, workload):
    record = run(tmp_path, workload=workload, nemesis="partition,kill,pause")
    assert record.ending.word == "valid"
    assert {it.node for it in record.history.operations if it.final} == {*record.plan.nodes}


@pytest.mark.slow
def test_a_violation_is_found_and_repeats_exactly(tmp_path):
    stale = {"bug": "local-read-leader", "nemesis": "partition:leader", "time_limit": 5}
    first, second = (run(tmp_path / it, **stale) for it in "ab")
    assert first.ending.word == "invalid"
    assert first.history.operations == second.history.operations


@dataclass(frozen=True, slots=True)
class HangingClient(ClientWrapper):
    hangs: Callable[[Call], bool]

    async def invoke(self, call, timeout_s):
        if not self.hangs(call):
            return await self.client.invoke(call, timeout_s)
        await asyncio.sleep(timeout_s)
        return Completion(Outcome.INFO, error="timed out")


class StuckKey(RaftTarget):
    """After the first write of one key, no further write of this key gets an answer."""

    key = None

    def client(self, cluster, node, process):
        return HangingClient(super().client(cluster, node, process), self._hangs)

    def _hangs(self, call):
        if call.function.changes and self.key is None:
            self.key = call.key
            return False
        return call.function.changes and call.key == self.key


def test_a_key_whose_writes_hang_for_good_is_a_violation(tmp_path):
    made = prepared(nemesis="none", workload="register", time_limit=4, recovery_timeout=5)
    target = StuckKey(TargetOptions(seed=1))
    record = run_quietly(replace(made, target=target), tmp_path)
    assert record.ending.exit_code is ExitCode.VIOLATION
    (result,) = (result for result in record.results if result.anomalies)
    assert (result.checker, result.anomalies[0].key) == ("liveness", target.key)
