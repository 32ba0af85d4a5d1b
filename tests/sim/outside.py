"""Simulated runs in which the harness sees and can do only what it can on a user's real nodes."""

from dataclasses import replace
from unittest.mock import patch

from harness.engine.prepared import PreparedRun
from harness.nemesis.majority import Unsynced
from harness.nemesis.rounds import base, failed_transfer, lagging_follower, minimal_quorum, shuffle
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.runs.plan.system import System
from harness.target.adapters.raft import RaftTarget


def hide_internals(monkeypatch):
    """Leaves of the status only what ``leader()`` tells, and keeps each link in order."""
    full = RaftTarget.statuses

    async def statuses(*arguments):
        found = await full(*arguments)
        return {node: replace(it, term=0) for node, it in found.items() if it.leader}

    monkeypatch.setattr(RaftTarget, "statuses", statuses)
    # isinstance() remembers its result for a class, so removing a method would not be enough.
    for module in (base, failed_transfer, lagging_follower, shuffle, minimal_quorum):
        for protocol in ("ReportsLogs", "TakesHeldMessages"):
            monkeypatch.setattr(module, protocol, (), raising=False)
    monkeypatch.setattr("harness.runs.execute.unplanned", lambda *_: ())
    monkeypatch.setattr(System, "simulated", False)
    monkeypatch.setattr(Unsynced, "unfit", lambda *_, **__: "simulated disks cannot hold syncs")


def prepared(**options):
    usual = {"runtime": "sim", "nodes": 3, "rate": 30, "seed": 1, "workload": "append"}
    return prepare(spec_from(usual | options))


def run(out, **options):
    """Makes a run whose checks read only the history."""
    made = prepared(**options)
    plan = replace(made.plan, checkers=("append", "linearizable", "order-hints"))
    with patch.object(PreparedRun, "simulated", False):
        return run_quietly(replace(made, plan=plan), out)
