"""Makes whole runs in which a driver gets stuck, although its server is correct."""

import sqlite3
import sys
import threading
from contextlib import closing

import pytest

import harness
from harness.core import findings
from harness.core.operations import Outcome
from harness.core.results.outcome import RunOutcome
from harness.store import load_run
from tests.cli.commands import need
from tests.programs import stuck_clients
from tests.programs.example_store import SERVER
from tests.programs.upsetting_server import serving
from tests.support.load import are_conclusive, load_until, overload_ignored
from tests.support.marks import in_soak

pytestmark = [pytest.mark.slow, pytest.mark.linux]


@pytest.fixture
def server(monkeypatch):
    with serving() as server:
        monkeypatch.setenv("UPSETTING_PORT", str(server.server_address[1]))
        yield server


def run(out, client, is_enough, **options):
    usual = {"runtime": "none", "workload": "set", "time_limit": 0.5, "rate": 200, "seed": 1}
    limits = {"concurrency": 3, "operation_timeout": 1, "max_outage": 0, "keep_going": True}
    with load_until(is_enough), overload_ignored():
        return load_run(harness.run(out=out, client=client, **usual | limits | options).folder)


def named(name):
    return f"{stuck_clients.__file__}:{name}"


def kinds(record):
    return {anomaly.kind for result in record.results for anomaly in result.anomalies}


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("LeaksLock", "thread was blocked in * → borrow_connection (stuck_clients.py:"),
        in_soak("LeaksWriteLock", "thread was blocked in add * → borrow_connection"),
        in_soak("LeaksLockInPool", "thread was blocked in * → borrow_connection"),
        in_soak("EmptiesPool", "served only fresh clients*"),
        in_soak("Spins", "thread was spinning in * → ask (stuck_clients.py:"),
        in_soak("SpinsInLoop", "event loop was blocked in read_loop*"),
        in_soak("SleepsInLoop", "event loop was blocked in read_loop*"),
    ],
)
def test_the_load_continues_and_the_verdict_shows_the_stack(tmp_path, server, name, words):
    record = run(tmp_path, named(name), lambda _: server.writes > 50)
    assert record.ending.outcome is RunOutcome.PASSED, record.ending.sentence
    assert all(part in " ".join(record.ending.remarks) for part in words.split("*"))
    assert server.writes > 50


@pytest.mark.soak
@pytest.mark.parametrize("processes", [0, 2])
@pytest.mark.parametrize("name", ["LeaksLock", "SleepsInLoop"])
def test_fresh_clients_find_a_loss_in_their_final_reads(tmp_path, server, name, processes):
    server.on_upset = server.sets.clear
    record = run(tmp_path, named(name), lambda _: server.has_upset, client_processes=processes)
    assert findings.LOST_ELEMENT in kinds(record)
    assert findings.NO_PROGRESS_AFTER_THE_HEAL not in kinds(record)


@pytest.mark.soak
def test_a_program_that_hangs_is_replaced(tmp_path, server):
    program = f"{sys.executable} {stuck_clients.__file__}"
    record = run(tmp_path, program, lambda _: server.has_upset, client_processes=1)
    assert record.ending.outcome is RunOutcome.PASSED, record.ending.sentence
    assert "served only fresh clients" in " ".join(record.ending.remarks)


@pytest.mark.soak
def test_a_class_of_a_test_makes_the_run_inconclusive(tmp_path, server):
    class OfThisTest(stuck_clients.LeaksLock):
        lock = threading.Lock()

    record = run(tmp_path, OfThisTest, lambda _: server.has_upset, recovery_timeout=6)
    OfThisTest.lock.release()
    assert record.ending.outcome is RunOutcome.INCONCLUSIVE
    assert "borrow_connection (" in " ".join(record.ending.adequacy.reasons)


@pytest.mark.soak
@pytest.mark.netns
def test_a_class_at_the_top_of_a_file_gets_fresh_clients_in_the_network_of_its_nodes(tmp_path):
    need("netns")
    nodes = {"runtime": "netns", "server": SERVER, "nodes": 1, "nemesis": "none"}

    def is_enough(calls):
        stuck_clients.OfStore.is_stuck |= are_conclusive(calls)
        return stuck_clients.OfStore.is_stuck

    record = run(tmp_path, stuck_clients.OfStore, is_enough, workload="register", **nodes)
    stuck_clients.OfStore.is_stuck = False
    assert record.ending.outcome is RunOutcome.PASSED, record.ending.sentence
    assert "which took over" in " ".join(record.ending.remarks)


@pytest.mark.soak
@pytest.mark.parametrize("client", [named("LeaksLock"), stuck_clients.Blocking], ids=str)
def test_a_server_that_hangs_is_still_broken(tmp_path, server, client):
    server.on_upset = server.is_serving.clear
    record = run(tmp_path, client, lambda _: server.has_upset, recovery_timeout=4)
    assert kinds(record) == {findings.NO_PROGRESS_AFTER_THE_HEAL}


SQL = """
import os, sqlite3, threading

class Database:
    pool = threading.Lock()

    def __init__(self, node):
        pass

    def connect(self):
        if os.path.exists({trigger!r}):
            os.remove({trigger!r})
            self.pool.acquire()
        with self.pool:
            return sqlite3.connect({file!r})
"""


@pytest.mark.soak
def test_fresh_sql_clients_use_the_tables_of_the_run(tmp_path):
    trigger, file = tmp_path / "trigger", tmp_path / "test.db"
    (tmp_path / "database.py").write_text(SQL.format(trigger=str(trigger), file=str(file)))
    with closing(sqlite3.connect(file)) as database:
        database.execute("PRAGMA journal_mode=WAL")

    def is_enough(calls):
        if sum(done.outcome is Outcome.OK for done in calls) > 50:
            trigger.touch()
        return trigger.exists()

    record = run(tmp_path, str(tmp_path / "database.py"), is_enough, workload="list-append")
    assert not kinds(record)
    assert "blocked in" in " ".join(record.ending.remarks)
    assert any(done.final and done.outcome is Outcome.OK for done in record.history.operations)


LIBRARY = """
import threading

class Library:
    lock, elements = threading.Lock(), {}

    def __init__(self, node):
        pass

    def read(self, key):
        with self.lock:
            return [*self.elements.get(key, ())]

    def add(self, key, element):
        self.lock.acquire()
        self.elements.setdefault(key, []).append(element)
        if sum(map(len, self.elements.values())) < 30:
            self.lock.release()
"""


@pytest.mark.soak
@pytest.mark.netns
def test_an_embedded_library_that_deadlocks_is_broken(tmp_path):
    need("netns")
    (library := tmp_path / "library.py").write_text(LIBRARY)
    options = {"workload": "set", "nemesis": "none", "operation_timeout": 1, "recovery_timeout": 3}
    with load_until(lambda calls: any(done.error for done in calls)), overload_ignored():
        result = harness.run(out=tmp_path, embedded=str(library), time_limit=1, **options)
    assert kinds(load_run(result.folder)) == {findings.NO_PROGRESS_AFTER_THE_HEAL}


BREAKS_AT_A_RESTART = """
import json
from urllib.request import urlopen

class Client:
    is_broken = False
    has_written = False

    def __init__(self, node):
        self.url = f"http://{node.address(8000)}/"

    def read(self, key):
        if Client.is_broken:
            raise OSError("no free connection")
        try:
            return json.load(urlopen(self.url + key))["value"]
        except OSError:
            Client.is_broken = Client.has_written
            raise

    def write(self, key, value):
        urlopen(self.url + key, json.dumps({"value": value}).encode()).close()
        Client.has_written = "ready" not in key
"""


@pytest.mark.soak
@pytest.mark.netns
def test_a_search_of_crash_states_blames_no_server_for_a_broken_pool(tmp_path):
    need("netns")
    (tmp_path / "client.py").write_text(BREAKS_AT_A_RESTART)
    slow = f"sh -c 'sleep 1; exec {SERVER}'"  # So the client calls before the server listens.
    options = {"nemesis": "crash:every", "nodes": 1, "recovery_timeout": 5, "runtime": "netns"}
    with overload_ignored():
        done = harness.run(out=tmp_path, server=slow, client=tmp_path / "client.py", **options)
    ending = load_run(done.folder).ending
    assert ending.outcome is RunOutcome.INCONCLUSIVE, ending.sentence
    assert "serves only fresh clients" in ending.sentence
