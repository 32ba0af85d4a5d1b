"""Holds of threads and crashes at functions, in a counter that is written in C."""

import shutil
import socket
import subprocess
from functools import partial
from typing import Any

import pytest

import harness
from harness.core.capabilities.threads import PLACES, holds_of
from harness.core.operations import Outcome
from harness.core.points import STEPS
from harness.core.results.outcome import RunOutcome
from harness.debug.shrink.plan_search import shrink
from harness.debug.shrink.shrink import first_failure
from harness.debug.wanted import wanted_of
from harness.store import load_run
from tests.cli.commands import harness as run_command
from tests.cli.commands import need
from tests.conftest import unavailable
from tests.support.load import (
    are_conclusive,
    first_fault_until,
    without_report,
)
from tests.support.rates import at_rate

pytestmark = pytest.mark.netns

SERVER = r"""
#include <arpa/inet.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int file, races;
long sum(long old, long delta) { return old + delta; }
void *serve(void *connection) {
    char line[99] = "";
    for (long key, delta, value; read((long)connection, line, 98) > 0; ) {
        sscanf(line, "%ld %ld", &key, &delta);
        if (!races) pthread_mutex_lock(&lock);
        value = 0, pread(file, &value, 8, 8 * key);
        if (delta) value = sum(value, delta), pwrite(file, &value, 8, 8 * key);
        if (!races) pthread_mutex_unlock(&lock);
        dprintf((long)connection, "%ld\n", value);
    }
    close((long)connection);
}
int main(int count, char **words) {
    int listener = socket(AF_INET, SOCK_STREAM, 0), yes = 1;
    if (chdir(words[1])) return 1;
    races = count > 2;
    file = open("counters", O_RDWR | O_CREAT | O_SYNC, 0600), fsync(open(".", O_RDONLY));
    struct sockaddr_in address = {AF_INET, htons(7000)};
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    bind(listener, (void *)&address, sizeof address), listen(listener, 99);
    for (pthread_t thread;; pthread_detach(thread))
        pthread_create(&thread, 0, serve, (void *)(long)accept(listener, 0, 0));
}
"""


class Counter:
    def __init__(self, node):
        self.socket = socket.create_connection(tuple(node.address(7000)), 30)

    def close(self):
        self.socket.close()

    def increment(self, key, delta):
        self.socket.sendall(f"{int('0' + ''.join(filter(str.isdigit, key)))} {delta}\n".encode())
        return int(self.socket.recv(99))

    def read(self, key):
        return self.increment(key, 0)


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    need("netns")
    if not (shutil.which("gcc") and shutil.which("addr2line")):
        unavailable("needs gcc and binutils")
    folder = tmp_path_factory.mktemp("threads")
    (folder / "counter.c").write_text(SERVER)
    subprocess.run(
        ["gcc", "-w", "-g", "-pthread", "-ocounter", "counter.c"], cwd=folder, check=True
    )
    return f"{folder}/counter {{data}}"


@without_report()
def run(command, nemesis, folder, seed=1):
    result = harness.run(
        server=command,
        client=Counter,
        nodes=1,
        workload="counter",
        nemesis=nemesis,
        time_limit=8,
        operation_timeout=30,
        seed=seed,
        out=folder,
    )
    assert result.folder
    return load_run(result.folder)


def blames_a_hold(record):
    """The race may also show without a hold."""
    return bool(record.ending.cause and record.ending.cause.evidence)


@pytest.mark.soak
def test_a_race_is_found_and_shrink_aims_at_the_functions_of_its_holds(server, tmp_path):
    once = partial(run, f"{server} races", "pause:threads", tmp_path)
    record = at_rate(2, 6, once, blames_a_hold)
    assert record.ending.outcome is RunOutcome.BROKEN
    assert "had a thread held at `" in record.ending.cause.words
    [fault] = record.faults
    assert fault.healed.holds
    assert dict(fault.took_effect.figures[PLACES].items)["sum in counter"] == "sum in counter.c:9"
    assert all(fault.asked_ns <= hold.end_ns for hold in holds_of(fault))

    first, tried = first_failure(record, wanted_of(record)), list[Any]()

    def needs_sum(plan):
        tried.append(plan)
        steps = [step.fault.params[STEPS] for step in plan.schedule]
        is_held = any("sum in counter" in points for points in steps)
        return type(first)(plan, first.at_ns, first.script) if is_held else None

    smallest = shrink(first, needs_sum)
    assert tried[0].schedule[0].fault.params[STEPS] == first.held[:1]
    assert smallest.plan.schedule[0].fault.params[STEPS] == ("sum in counter",)


@pytest.mark.soak
def test_the_same_server_with_a_lock_passes(server, tmp_path):
    with first_fault_until(are_conclusive):
        record = run(server, "pause:threads", tmp_path)
    assert record.ending.outcome is RunOutcome.PASSED, record.ending.sentence
    assert " functions." in record.ending.sentence
    [fault] = record.faults
    assert fault.took_effect.holds and fault.healed.holds
    assert all(fault.asked_ns <= hold.end_ns for hold in holds_of(fault))


@pytest.mark.soak
def test_a_durable_server_survives_crashes_at_functions(server, tmp_path):
    def show_a_crash(calls):
        return are_conclusive(calls) and any(call.outcome is not Outcome.OK for call in calls)

    with first_fault_until(show_a_crash):
        record = run(server, "crash:function", tmp_path)
    assert record.ending.outcome is RunOutcome.PASSED, record.ending.sentence
    [fault] = record.faults
    assert fault.took_effect.holds and fault.healed.holds
    assert fault.took_effect.figures[STEPS]


def test_a_simulation_refuses_holds(tmp_path):
    done = run_command("run", "--runtime", "sim", "--nemesis", "pause:threads", cwd=tmp_path)
    assert done.returncode == 5
    assert "a simulated server has no threads" in " ".join((done.stdout + done.stderr).split())
