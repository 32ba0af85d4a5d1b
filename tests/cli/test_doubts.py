"""Tests that a run or a suite with a sign of a defect does not pass."""

from collections import defaultdict
from dataclasses import replace
from pathlib import Path

import pytest

import harness
from harness.core.verdict import Doubt, ExitCode, Sign
from harness.series.job import Job
from harness.suite_results.accepted import with_id
from harness.suite_results.campaign import RunSummary
from tests.cli import commands

pytestmark = pytest.mark.slow

SIM = "--target=raft", "--runtime=sim", "--nodes=3", "--jobs=1", "--seed=1"
LOCAL = {"runtime": "none", "time_limit": 0.5, "rate": 200, "recovery_timeout": 0.5, "seed": 1}


def undecided(spec, kind):
    doubt = with_id(Doubt(kind, "Something is odd.", "Look at it."), spec)
    run = RunSummary(spec, "unknown", ExitCode.UNKNOWN, str(doubt), kind="unknown", doubt=doubt)
    return replace(run, otherwise=None if kind is Sign.NO_VERDICT else ExitCode.VALID)


def passed(spec):
    return RunSummary(spec, "valid", ExitCode.VALID, "")


@pytest.mark.parametrize(
    ("kinds", "code"),
    [
        ([Sign.NO_VERDICT, None], ExitCode.VALID),
        ([Sign.NO_VERDICT, Sign.NO_VERDICT], ExitCode.UNKNOWN),
        ([Sign.EXIT], ExitCode.UNKNOWN),
    ],
)
def test_a_suite_repeats_a_run_without_a_verdict_and_fails_if_a_doubt_stays(
    tmp_path, monkeypatch, kinds, code
):
    left = [*kinds, *[None] * 9]

    def make(_, spec):
        return undecided(spec, kind) if (kind := left.pop(0)) else passed(spec)

    monkeypatch.setattr(Job, "__call__", make)
    done = commands.harness("suite", *SIM, "--test-count=10", cwd=tmp_path)
    assert (done.returncode, left) == (code, [])
    assert ("harness accept" in done.stdout) is (code is ExitCode.UNKNOWN)


@pytest.mark.soak
def test_a_bare_suite_finds_a_raft_that_never_syncs(tmp_path):
    options = "--bug=log-not-fsynced", "--time-limit=6", "--rate=30", "--fail-fast", "--no-shrink"
    assert commands.harness("suite", *SIM, *options, cwd=tmp_path).returncode == 1


SHOP = """
from pathlib import Path
import harness

ORDERS = set()

def expect_all(wanted, found):
    assert wanted <= found

class Shop:
    def __init__(self, node): ...

    def set_up_cluster(self):
        with open("runs.txt", "a") as runs:
            runs.write("x")

    @harness.operation(order=harness.unique)
    def place(self, customer, order):
        if Path("runs.txt").read_text() != "xx":
            ORDERS.add((customer, order))

    @harness.query
    def orders(self, customer):
        return sorted(order for owner, order in [*ORDERS] if owner == customer)

    @harness.eventually
    def all_are_kept(self, customer, calls):
        placed = {call["order"] for call in calls.acknowledged("place")}
        expect_all(placed, {*self.orders(customer)})
        return True
"""


@pytest.mark.soak
def test_a_suite_does_not_pass_if_one_of_its_runs_loses_all_orders(tmp_path):
    Path(tmp_path, "shop.py").write_text(SHOP)
    options = "--runtime=none --nodes=127.0.0.1 --time-limit=0.5 --recovery-timeout=1"
    done = commands.harness(
        "suite", "--workload=shop.py", "--test-count=3", *options.split(), cwd=tmp_path
    )
    assert done.returncode in (ExitCode.VIOLATION, ExitCode.UNKNOWN), done.stdout


def test_a_queue_with_jobs_that_never_serves_again_does_not_pass(tmp_path):
    queues, dead = defaultdict(list), []

    class Queue:
        def __init__(self, node): ...

        def enqueue(self, key, job):
            if key in dead:
                raise harness.Failed("no such shard")
            queues[key].append(job)
            if not dead:
                dead.append(key)

        def dequeue(self, key):
            if key in dead:
                raise harness.Failed("no such shard")
            return queues[key].pop(0) if queues[key] else None

    result = harness.run(client=Queue, workload="job-queue", concurrency=1, out=tmp_path, **LOCAL)
    assert not result.passed
