"""Tests reading cgroup files, and removing the cgroups of dead runs."""

from __future__ import annotations

import errno
import os
import subprocess
import sys
from pathlib import Path

import pytest

from harness.agent.servers import limits
from harness.agent.servers.cgroups import v1_paths
from harness.agent.servers.limits import _read_counter
from harness.runtime.netns import groups


def test_only_paths_of_cgroup_v1_are_read() -> None:
    text = "9:name=systemd:/a\n2:cpu,cpuacct:/docker/x:y\n1:memory:/\n0::/z\n"
    assert v1_paths(text) == {
        "name=systemd": "/a",
        "cpu": "/docker/x:y",
        "cpuacct": "/docker/x:y",
        "memory": "/",
    }


def test_reads_counters(tmp_path: Path) -> None:
    (tmp_path / "cpu.stat").write_text("nr_periods 9\nnr_throttled 4\n")
    (tmp_path / "memory.failcnt").write_text("7\n")
    assert _read_counter(tmp_path, "cpu.stat", "nr_throttled") == 4
    assert _read_counter(tmp_path, "cpu.stat", "nr_other") == 0
    assert _read_counter(tmp_path, "memory.failcnt", "") == 7
    assert _read_counter(tmp_path, "memory.events", "max") == 0
    assert _read_counter(None, "cpu.stat", "nr_throttled") == 0


def test_cgroups_of_dead_runs_are_removed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(groups, "_ROOT", tmp_path)
    with subprocess.Popen([sys.executable, "-c", ""]) as ended:
        ended.wait()
    dead = tmp_path / "cpu" / "docker" / f"quorum-{ended.pid}-77-n1"
    alive = tmp_path / "memory" / f"quorum-{groups.owner_name()}-n1"
    foreign = tmp_path / "memory" / "quorum-of-bees"
    top = tmp_path / f"quorum-{ended.pid}-77-n2"
    for folder in (dead, alive, foreign, top):
        folder.mkdir(parents=True)
    assert set(groups.orphaned()) == {dead, top}
    assert sorted(groups.remove_orphaned()) == sorted([f"cgroup {dead}", f"cgroup {top}"])
    assert alive.exists()
    assert foreign.exists()
    assert groups.remove_orphaned() == []


def test_waits_until_the_killed_processes_of_a_cgroup_have_ended(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(groups, "_ROOT", tmp_path)
    with subprocess.Popen([sys.executable, "-c", ""]) as ended:
        ended.wait()
    dead = tmp_path / "memory" / f"quorum-{ended.pid}-77-n1"
    dead.mkdir(parents=True)
    tries, remove = [], Path.rmdir

    def rmdir(path: Path) -> None:
        tries.append(path)
        if len(tries) < 3:
            raise OSError(errno.EBUSY, os.strerror(errno.EBUSY))
        remove(path)

    monkeypatch.setattr(Path, "rmdir", rmdir)
    assert groups.remove_orphaned() == [f"cgroup {dead}"]
    assert tries == [dead] * 3


def test_agents_with_the_same_process_id_can_probe_at_once(tmp_path, monkeypatch):
    reasons = []

    def probe_meanwhile(*_):
        monkeypatch.setattr(limits, "_set_limit", lambda *_: None)
        reasons.append(limits.why_no_cgroups())

    monkeypatch.setattr("harness.agent.servers.cgroups.group_of", lambda *_: tmp_path)
    monkeypatch.setattr("harness.agent.servers.cgroups.nearest_parent", lambda *_: tmp_path)
    monkeypatch.setattr(limits, "_set_limit", probe_meanwhile)
    assert limits.why_no_cgroups() is None and reasons == [None]
