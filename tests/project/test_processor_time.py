"""The benchmark of suites charges each second of processor time once, and to the right part."""

from __future__ import annotations

import os

import pytest

from benchmarks.processor_time import Account, Sample, samples

SUITE = Sample(10, 1, 100, own_s=3, reaped_s=0, command=b"python\0suite.py\0")
AGENT = Sample(11, 10, 101, own_s=2, reaped_s=0, command=b"python\0-c\0harness.agent.__main__\0")
DISK = Sample(12, 11, 102, own_s=5, reaped_s=0, command=b"python\0-c\0harness.agent.disk.fuse\0")
SERVER = Sample(13, 11, 103, own_s=7, reaped_s=0, command=b"/usr/bin/etcd\0")


def seconds_of(*moments: list[Sample]) -> dict[str, float]:
    account = Account(SUITE.pid)
    for moment in moments:
        account.add(moment)
    return account.seconds


def test_only_the_suite_and_its_descendants_count() -> None:
    other = Sample(20, 1, 50, own_s=99, reaped_s=0, command=b"/usr/bin/etcd\0")
    tool = Sample(14, 11, 104, own_s=1, reaped_s=0, command=b"/usr/sbin/nft\0-f\0")
    seconds = seconds_of([tool, SERVER, DISK, other, AGENT, SUITE])
    assert seconds == {"runs": 3, "disks": 5, "agents": 3, "servers": 7}


def test_a_reaped_server_counts_once_with_its_last_moments() -> None:
    dying = SERVER._replace(command=b"")
    after = AGENT._replace(reaped_s=7 + 1)
    seconds = seconds_of([SUITE, AGENT, SERVER], [SUITE, AGENT, dying], [SUITE, after])
    assert seconds == {"runs": 3, "disks": 0, "agents": 2, "servers": 8}


def test_a_server_that_ends_during_a_sample_counts_once() -> None:
    moments = [SUITE, AGENT, SERVER], [SUITE, AGENT], [SUITE, AGENT._replace(reaped_s=7)]
    assert seconds_of(*moments) == {"runs": 3, "disks": 0, "agents": 2, "servers": 7}


def test_a_tool_between_two_samples_counts_for_the_agent() -> None:
    seconds = seconds_of([SUITE, AGENT, SERVER], [SUITE, AGENT._replace(reaped_s=1), SERVER])
    assert seconds == {"runs": 3, "disks": 0, "agents": 3, "servers": 7}


def test_an_agent_that_ends_with_its_children_counts_once() -> None:
    seconds = seconds_of([SUITE, AGENT, DISK, SERVER], [SUITE._replace(reaped_s=2 + 5 + 7)])
    assert seconds == {"runs": 3, "disks": 5, "agents": 2, "servers": 7}


def test_a_new_process_with_an_old_id_adds_its_time() -> None:
    later = SERVER._replace(started=200, own_s=1)
    seconds = seconds_of([SUITE, AGENT, SERVER], [SUITE, AGENT._replace(reaped_s=7), later])
    assert seconds == {"runs": 3, "disks": 0, "agents": 2, "servers": 8}


def test_new_containers_and_the_work_of_docker_count() -> None:
    daemon = Sample(2, 1, 5, own_s=50, reaped_s=9, command=b"/usr/sbin/dockerd\0")
    shim = Sample(30, 1, 100, own_s=1, reaped_s=0, command=b"/bin/containerd-shim-runc-v2\0")
    old_shim = shim._replace(pid=3, started=6)
    old_server = SERVER._replace(pid=4, parent=old_shim.pid, started=7)
    inside = [process._replace(parent=shim.pid) for process in (AGENT._replace(pid=31), SERVER)]
    account = Account(SUITE.pid, has_containers=True)
    account.add([daemon, old_shim, old_server, SUITE])
    account.add([daemon._replace(own_s=54), old_shim, old_server, SUITE, shim, *inside])
    assert account.seconds == {"runs": 3, "disks": 0, "agents": 2, "servers": 7, "Docker": 5}


@pytest.mark.linux
def test_a_sample_has_the_time_that_the_process_itself_reads() -> None:
    before = os.times()
    own = next(sample for sample in samples() if sample.pid == os.getpid())
    after = os.times()
    assert own.parent == os.getppid()
    assert sum(before[:2]) - 0.001 <= own.own_s <= sum(after[:2]) + 0.001
