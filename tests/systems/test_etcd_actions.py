"""Tests the operators' actions of etcd."""

from __future__ import annotations

import pytest

from harness.core.faults import Effect
from harness.store.load import load_run
from tests.cli.commands import harness
from tests.support.rates import conclusive
from tests.systems.etcd import need_etcd

pytestmark = [pytest.mark.systems, pytest.mark.soak, pytest.mark.netns]


def test_all_actions_take_effect_in_netns(tmp_path):
    need_etcd("netns")
    done = conclusive(
        harness,
        *("run", "--target", "etcd", "--runtime", "netns", "--nodes", "3", "--rate", "50"),
        *("--nemesis", "membership,transfer,snapshot,action", "--time-limit", "12", "--seed", "1"),
        cwd=tmp_path,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    folder = tmp_path / "runs" / "latest"
    faults = {it.kind: it for it in load_run(folder).faults if it.proven}
    assert faults.keys() == {"membership", "transfer", "snapshot", "action"}
    assert faults["membership"].nodes_with(Effect.DISK_EMPTIED) == faults["membership"].hit
    logs = "".join(it.read_text() for it in folder.glob("nodes/*/log.txt"))
    for words in ("removed member", "MsgTimeoutNow", "finished scheduled compaction", "defragment"):
        assert words in logs
