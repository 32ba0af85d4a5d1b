"""Tests the number of runs at a time, on a model of a machine."""

import os
from math import inf

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.series.executors.delays import Delays
from harness.series.executors.headroom import OVERBOOKING, PROCESSORS, Headroom, Usage, usage


class Machine:
    def __init__(self):
        self.now = self.used = 0.0
        self.free, self.runs = 1.0, 1
        self.headroom = Headroom(lambda: Usage(self.now, [0, self.used], 1e9 * self.free))

    def runs_over_time(self, cost, others=0.0, memory=0.0):
        numbers = []
        for _ in range(200):
            self.now += 0.25
            self.used += 0.25 * (others + cost * self.runs)
            self.free = 1 - memory * self.runs
            self.runs = self.headroom.runs_that_fit(self.runs)
            numbers.append(self.runs)
        return numbers


@given(st.floats(0.02, 2))
def test_runs_begin_with_one_and_fill_the_machine_without_exceeding_it(cost):
    numbers = Machine().runs_over_time(cost)
    assert numbers[0] == 1
    assert max(numbers) <= max(1, 1 / cost + 1e-6) and numbers[-1] >= 1 / cost - 1 - 1e-6


@pytest.mark.parametrize("has_pauses", [False, True])
def test_a_pause_of_a_walk_adds_no_run(has_pauses):
    machine, numbers = Machine(), []
    for quarter in range(400):
        machine.now += 0.25
        machine.used += 0.25 * (0.9 if quarter % 48 < 32 else 0.05)  # 8 s of work, 4 s of rest
        numbers.append(machine.headroom.runs_that_fit(1, has_pauses=has_pauses))
    assert (max(numbers) == 1) == has_pauses


@pytest.mark.parametrize(("own", "runs"), [(0.2, 2), (0.45, 2), (0.55, 1)])
def test_a_walk_is_added_if_it_fits_beside_other_programs(own, runs):
    readings = (Usage(now, [0.7 * now], 1e9, own * now) for now in range(30))
    headroom = Headroom(readings.__next__)
    assert max(headroom.runs_that_fit(1, has_pauses=True) for _ in range(29)) == runs


def walks_over_time(cost, memory=0.0, overloads=0):
    """The numbers of walks, each of which takes these shares of the processors and the memory."""
    now, used, numbers = 0.0, 0.0, [0]
    headroom = Headroom(lambda: Usage(now, [used], 1e9 * (1 - memory * numbers[-1]), used))
    for _ in range(overloads):
        headroom.learn(overloaded=True)
    numbers.append(1)
    for _ in range(600):
        now += 0.25
        used += 0.25 * min(1, cost * numbers[-1]) / PROCESSORS  # A processor is at most full.
        numbers.append(max(numbers[-1], headroom.runs_that_fit(numbers[-1], has_pauses=True)))
    return numbers


@given(st.floats(0.02, 2))
def test_walks_leave_no_room_unused_and_overbook_by_at_most_one(cost):
    walks = walks_over_time(cost)[-1]
    assert walks == 1 or (walks - 1) * cost <= PROCESSORS + 1e-6
    assert walks == 1 or walks * cost <= OVERBOOKING * PROCESSORS + 1e-6
    assert (
        walks * cost >= PROCESSORS - 1e-6 or (walks + 1) * cost >= OVERBOOKING * PROCESSORS - 1e-6
    )


def test_walks_never_overbook_the_memory_and_an_overload_ends_the_overbooking():
    assert walks_over_time(0.27)[-1] == 4
    assert walks_over_time(0.27, overloads=1)[-1] == 3
    assert walks_over_time(0.05, memory=0.25)[-1] == 2
    assert walks_over_time(0.05, memory=0.45)[-1] == 1


def runs_on_a_full_machine(lateness, cost=0.05, quota=0.0, memory=0.0, **kinds):
    """Each run adds ``lateness``, and takes these shares of three resources."""
    now, run_s, runs = 0.0, 0.0, 1

    def measure():
        free = 1e9 * (1 - memory * runs * bool(now))
        return Usage(now, [now / PROCESSORS], free, cost * run_s, [quota * run_s], lateness * runs)

    headroom = Headroom(measure)
    kinds = {"has_pauses": True, "sees_servers": True} | kinds
    for _ in range(2000):
        now += 0.25
        run_s += 0.25 * runs
        runs = max(runs, headroom.runs_that_fit(runs, **kinds))
    return runs


@pytest.mark.parametrize(
    ("machine", "runs"),
    [
        ({"lateness": 0.15}, 6),
        ({"lateness": 0.6}, 1),
        ({"lateness": inf}, 1),
        ({"lateness": 0.01, "cost": 0.3}, 3),
        ({"lateness": 0.01, "cost": 0.4}, 1),
        ({"lateness": 0.01, "sees_servers": False}, 1),
        ({"lateness": 0.01, "quota": 0.22}, 4),
        ({"lateness": 0.01, "memory": 0.25}, 2),
        ({"lateness": 0.01, "has_pauses": False}, 1),
    ],
)
def test_walks_share_a_full_machine_while_they_are_punctual(machine, runs):
    assert runs_on_a_full_machine(**machine) == runs


def test_the_mean_delay_counts_each_wait_once(tmp_path):
    def mean_s(*totals):
        for pid, waited_s, turns in totals:
            (tmp_path / str(pid)).mkdir(exist_ok=True)
            (tmp_path / f"{pid}/schedstat").write_text(f"77 {waited_s * 10**9} {turns}\n")
        return delays.mean_s([99, *(pid for pid, _, _ in totals)])

    delays = Delays(tmp_path)
    assert mean_s((1, 10, 2), (2, 2, 2)) == 3
    assert mean_s((1, 11, 3), (3, 3, 1)) == 2
    assert mean_s((1, 11, 3)) == inf


def test_other_programs_memory_and_overloads_take_room():
    machine = Machine()
    assert machine.runs_over_time(0.11)[-1] == 9
    assert machine.runs_over_time(0.11, others=1)[-1] == 1
    assert machine.runs_over_time(0.11, memory=0.25)[-1] == 2
    machine.headroom.learn(overloaded=True)
    assert machine.runs_over_time(0.11)[-1] == 6


@pytest.mark.linux
def test_a_machine_without_counters_gets_one_run(tmp_path):
    assert Headroom(lambda: usage(tmp_path)).runs_that_fit(5) == 1
    assert usage() is not None


@pytest.mark.parametrize(
    ("groups", "files"),
    [
        (
            "0::/job/step",
            {
                "job/cpu.max": "50000 100000",
                "job/cpu.stat": "usage_usec 3000000",
                "job/step/cpu.max": "max 100000",
                "job/memory.max": "1000",
                "job/memory.stat": "anon 300",
            },
        ),
        (
            "2:cpu,cpuacct:/docker/1\n1:memory:/docker/1",
            {
                "cpu,cpuacct/cpu.cfs_quota_us": "50000",
                "cpu,cpuacct/cpu.cfs_period_us": "100000",
                "cpu,cpuacct/cpuacct.usage": "3000000000",
                "memory/memory.limit_in_bytes": "1000",
                "memory/memory.stat": "total_rss 300",
            },
        ),
    ],
)
@pytest.mark.linux
def test_the_limits_of_a_container_count(tmp_path, groups, files):
    files = {f"sys/fs/cgroup/{name}": text for name, text in files.items()} | {
        "proc/self/cgroup": groups,
        "proc/stat": f"cpu{min(os.sched_getaffinity(0))} 1 2 3 4 5",
        "proc/meminfo": "MemAvailable: 9999 kB",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    found = usage(tmp_path)
    assert found and found.free_bytes == 700 and found.used_s[-1] == pytest.approx(6 / PROCESSORS)
