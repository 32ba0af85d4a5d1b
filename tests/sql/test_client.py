"""Tests the SQL client with fake DB-API connections: outcomes, replicas and the set-up."""

from __future__ import annotations

import asyncio
import socket
import sqlite3
import sys
import threading
from contextlib import closing
from types import SimpleNamespace

import pytest

from harness.core.cluster import Provision
from harness.core.errors import EnvironmentFailure, NodeFailure, UsageError
from harness.core.operations import CRITICAL, FIRST_FINAL, Call, Outcome
from harness.core.protocols import TargetOptions
from harness.optional.sql.adapter.drivers import CONNECT
from harness.optional.sql.adapter.target import SqlTarget
from harness.runtime.unmanaged import Unmanaged
from tests.sql.fake_database import (
    COCKROACHDB,
    POSTGRESQL,
    Connection,
    Server,
    database,
    get_ready,
    state,
)

YUGABYTEDB, MYSQL, MARIADB = "PostgreSQL 15.2-YB-2.25", "8.4.2", "10.11.14-MariaDB"
TIDB = "8.0.11-TiDB-v8.5.0"

APPEND = Call("txn", None, (("append", 3, 7), ("r", 3, None)))
READ = Call("txn", None, (("r", 3, None),))


def invoke(call, *servers, node="n1", process=0, timeout_s=60.0, **options):
    async def run():
        async with database(*servers, **options) as (target, cluster):
            client = target.client(cluster, node, process)
            try:
                return await client.invoke(call, timeout_s)
            finally:
                await client.close()

    return asyncio.run(run())


# -- outcomes -----------------------------------------------------------------------------------

ABORTS = [
    *((POSTGRESQL, state(it)) for it in ("40001", "40P01", "23505", "23514", "25P02", "25006")),
    (POSTGRESQL, Exception({"C": "40001", "M": "as pg8000 raises it"})),
    (COCKROACHDB, state("40001")),
    (YUGABYTEDB, state("XX000", "Conflicts with higher priority transaction")),
    (YUGABYTEDB, state("XX000", "Operation failed. Try again.")),
    (YUGABYTEDB, state("XX000", "Restart read required at: …")),
    *((it, Exception(code, "refused")) for it in (MYSQL, MARIADB) for code in (1213, 1205, 1020)),
    (MARIADB, Exception(1047, "WSREP has not yet prepared node for application use")),
    (MYSQL, Exception(3101, "Plugin instructed the server to rollback the current transaction.")),
    (MYSQL, Exception(1180, "Got error 149 - 'Lock deadlock; Retry transaction' during COMMIT")),
]
DOUBTS = [
    (YUGABYTEDB, state("40001", "Commit of expired transaction")),
    (YUGABYTEDB, state("40001", "aborted\nDETAIL: Transaction 7 expired or aborted by a conflict")),
    (POSTGRESQL, state(None, "server closed the connection unexpectedly")),
    *((POSTGRESQL, state(it)) for it in ("08007", "57P01", "57014", "40003", "58030")),
    (POSTGRESQL, ConnectionResetError(23, "a number of the operating system")),
    (COCKROACHDB, state("40003", "result is ambiguous")),
    (YUGABYTEDB, state("40001", "Operation expired: Transaction aborted")),
    (YUGABYTEDB, state("XX000", "Try again: Timed out after deadline")),
    (YUGABYTEDB, state("57P01", "terminating connection due to administrator command")),
    (MYSQL, Exception(2013, "Lost connection to MySQL server during query")),
    (MARIADB, Exception(1180, "Got error 6 during COMMIT")),
    (MARIADB, Exception(1213, "Not connected to Primary")),
    (MARIADB, Exception(1213, "Rollback failed")),
]


@pytest.mark.parametrize(
    ("version", "error", "outcome"),
    [*((*it, Outcome.FAIL) for it in ABORTS), *((*it, Outcome.INFO) for it in DOUBTS)],
)
def test_only_a_definite_abort_at_commit_is_a_failure(version, error, outcome):
    server = Server(version, answers={"COMMIT": error})
    assert invoke(APPEND, server).outcome is outcome
    assert server.count("INSERT") == server.count("COMMIT") == 1


@pytest.mark.parametrize("start", ["SELECT version", "BEGIN", "INSERT", "SELECT v FROM"])
def test_any_error_before_commit_is_a_failure(start):
    server = Server(answers={start: state("08007")})
    assert invoke(APPEND, server).outcome is Outcome.FAIL
    assert not server.count("COMMIT")


def test_a_lock_time_out_is_rolled_back_because_mysql_keeps_the_earlier_steps():
    server = Server(MYSQL, answers={"SELECT v FROM": Exception(1205, "Lock wait timeout")})
    assert invoke(APPEND, server).error == "Lock wait timeout (1205)"
    assert server.got[-1][0] == "ROLLBACK"


@pytest.mark.parametrize(("start", "outcome"), [("INSERT", Outcome.FAIL), ("COMMIT", Outcome.INFO)])
def test_a_connection_that_hangs_is_cut_and_never_commits_later(start, outcome, monkeypatch):
    ours, theirs = socket.socketpair()
    closed, limits = threading.Event(), []

    class WithSocket(Connection):
        fileno, close = ours.fileno, closed.set

    def timeout(_seconds):
        limits.append((asyncio.get_running_loop(), asyncio.timeout_at(None)))
        return limits[-1][1]

    def hang():
        loop, limit = limits[-1]
        loop.call_soon_threadsafe(limit.reschedule, 0)
        ours.recv(1)

    monkeypatch.setattr("harness.optional.sql.adapter.client.TimeLimit", lambda: timeout)
    server = Server(answers={start: hang})
    with ours, theirs:
        done = invoke(APPEND, server, connection=WithSocket)
        assert closed.wait(60)
    assert (done.outcome, done.error) == (outcome, "timed out")
    assert server.got[-1][0].startswith(start)


def test_sqlite_fails_a_commit_that_a_reader_blocks(tmp_path):
    def connect(_):
        return sqlite3.connect(tmp_path / "db", timeout=0)

    with closing(connect(None)) as reader:
        reader.executescript("CREATE TABLE harness_lists (k INT PRIMARY KEY, v); BEGIN")
        reader.execute("SELECT * FROM harness_lists").fetchall()
        done = invoke(APPEND, Server(), connection=connect)
        assert (done.outcome, done.error) == (Outcome.FAIL, "database is locked (SQLITE_BUSY)")
    assert invoke(APPEND, Server(), connection=connect).value == (("append", 3, 7), ("r", 3, (7,)))


@pytest.mark.parametrize(
    ("answer", "words"),
    [
        ([["1"], ["2"]], "2 rows have the primary key 3"),
        ([["1,,2"]], "not a list of numbers"),
        ([[None]], "not a list of numbers"),
        (state("42P01", "relation does not exist"), "relation does not exist"),
    ],
)
def test_impossible_answers_are_critical(answer, words):
    server = Server(answers={"SELECT v FROM": answer})
    done = invoke(APPEND, server)
    assert done.error.startswith(CRITICAL)
    assert words in done.error
    assert not server.count("COMMIT")


@pytest.mark.parametrize(
    ("call", "commit", "counts"),
    [(READ, None, True), (READ, Exception("aborted"), False), (APPEND, None, False)],
)
def test_a_speculative_answer_counts_only_after_its_commit(call, commit, counts):
    server = Server(answers={"SELECT v FROM": [["1"], ["2"]], "COMMIT": commit})
    done = invoke(call, server, connection=type("Turso", (Connection,), {"__module__": "turso"}))
    assert (done.outcome, done.error.startswith(CRITICAL)) == (Outcome.FAIL, counts)
    assert server.count("COMMIT") == (call is READ)


@pytest.mark.parametrize(
    ("style", "sent"),
    [
        ("qmark", ("?", (3,))),
        ("format", ("%s", (3,))),
        ("pyformat", ("%s", (3,))),
        ("numeric", (":1", (3,))),
        ("named", (":p1", {"p1": 3})),
    ],
)
def test_parameters_have_the_style_of_the_driver(style, sent, monkeypatch):
    monkeypatch.setattr(Connection, "__module__", "fake_driver.connections")
    monkeypatch.setitem(sys.modules, "fake_driver", SimpleNamespace(paramstyle=style))
    server = Server()
    assert invoke(READ, server).value == (("r", 3, (1, 7)),)
    assert (f"SELECT v FROM harness_lists WHERE k = {sent[0]}", sent[1]) in server.got


# -- replicas -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("call", "options", "node"),
    [
        (READ, {"isolation": "repeatable-read"}, "n1"),
        (APPEND, {"isolation": "repeatable-read"}, "n3"),
        (READ, {"isolation": "repeatable-read", "process": FIRST_FINAL}, "n3"),
        (READ, {"isolation": "serializable"}, "n3"),
        (
            Call("read", "k"),
            {"workload": "set", "isolation": "read-committed", "promise": "linearizable"},
            "n3",
        ),
    ],
)
def test_a_standby_gets_only_the_reads_that_it_may_answer(call, options, node):
    servers = Server(read_only=True), Server(answers={"SELECT": OSError()}), Server()
    done = invoke(call, *servers, **options)
    assert (done.outcome, done.node) == (Outcome.OK, node)
    assert [it.count("COMMIT") for it in servers] == [node == "n1", 0, node == "n3"]


def test_a_client_follows_a_failover():
    old, new = Server(), Server(read_only=True)

    async def run():
        async with database(old, new) as (target, cluster):
            client = target.client(cluster, "n2", 0)
            done = [await client.invoke(APPEND, 60)]
            old.read_only, old.answers = True, {"INSERT": state("25006")}
            done += [await client.invoke(APPEND, 60), await client.invoke(APPEND, 60)]
            new.read_only = False
            done.append(await client.invoke(APPEND, 60))
            await client.close()
            return [(it.outcome.value, it.node) for it in done]

    assert asyncio.run(run()) == [("ok", "n1"), ("fail", "n1"), ("fail", "n2"), ("ok", "n2")]


# -- the set-up ---------------------------------------------------------------------------------


def test_the_primary_gets_the_tables_and_counts_as_the_leader():
    primary = Server()
    standby = Server(read_only=True, tables=primary.tables)
    assert get_ready(standby, primary) == {"n1": "follower", "n2": "leader"}
    assert (standby.count("CREATE"), primary.count("CREATE")) == (0, 1)


def test_a_node_with_the_tables_of_an_earlier_run_is_not_ready(monkeypatch):
    async def once(problem, _timeout_s, _pause_s):
        raise NodeFailure(await problem())

    monkeypatch.setattr("harness.optional.sql.adapter.target.await_ready", once)
    with pytest.raises(NodeFailure, match="n2 lacks the table that this run created"):
        get_ready(Server(), Server(read_only=True, tables={"mark": [[-1]]}))


@pytest.mark.parametrize(
    ("server", "isolation", "words"),
    [
        (
            Server(COCKROACHDB, answers={"SHOW transaction_isolation": [["serializable"]]}),
            "read-committed",
            "CockroachDB was asked for read-committed, but runs serializable",
        ),
        (Server(MYSQL), "snapshot-isolation", "MySQL has no isolation level snapshot-isolation"),
        (
            Server(MARIADB, answers={"SET SESSION innodb_snap": Exception(1193, "Unknown")}),
            "snapshot-isolation",
            "This MariaDB does not run snapshot-isolation",
        ),
        (Server(TIDB), "", "TiDB has no isolation level serializable. Pass --isolation"),
        (
            Server(MYSQL, answers={"UPDATE": Exception(3098, "The table does not comply")}),
            "",
            "This MySQL does not run serializable: .* Pass another --isolation",
        ),
        *(
            (Server(YUGABYTEDB, answers=it), "read-committed", "but runs repeatable read")
            for it in (
                {"SELECT yb_get": [["repeatable read"]]},
                {"SELECT yb_get": state("42883"), "SHOW yb_effective": [["repeatable read"]]},
            )
        ),
        (Server("DuckDB"), "", "no SQL for the database 'DuckDB'"),
        (
            Server(answers={"SELECT": Exception("FATAL:  password authentication failed")}),
            "",
            "rejects the client: password authentication failed$",
        ),
        (Server(answers={"CREATE": state("42501", "permission denied")}), "", "permission denied"),
    ],
)
def test_what_waiting_does_not_repair_is_a_usage_error(server, isolation, words):
    with pytest.raises(UsageError, match=words):
        get_ready(server, isolation=isolation)


@pytest.mark.parametrize(
    ("version", "lock"),
    [(POSTGRESQL, "SELECT pg_try_advisory_xact_lock"), (MYSQL, "SELECT GET_LOCK")],
)
def test_a_database_that_another_run_has_locked_is_refused(version, lock):
    async def main():
        async with database(Server(version, answers={lock: [[0]]})) as (target, cluster):
            with pytest.raises(EnvironmentFailure, match="Another run uses this database"):
                await target.reserved(cluster).__aenter__()

    asyncio.run(main())


def test_two_runs_use_one_file_of_sqlite_only_one_after_the_other(tmp_path):
    def run():
        target = SqlTarget(TargetOptions(sql=f"sqlite:///{tmp_path}/shop.db"))
        return Unmanaged().provision(Provision("test", ("n1",), tmp_path, target=target))

    async def main():
        for _ in range(2):
            async with run():
                with pytest.raises(EnvironmentFailure, match="Another run uses this database"):
                    await run().__aenter__()

    asyncio.run(main())


def test_tidb_is_not_held_to_the_promise_of_mysql(monkeypatch):
    server, options = Server(TIDB), {"sql": "mysql://db/shop", "isolation": "repeatable-read"}
    monkeypatch.setitem(CONNECT, "pymysql", lambda *_: Connection(server))
    with pytest.raises(UsageError, match="Begin the URL with tidb://"):
        get_ready(server, **options, promise="repeatable-read")
    get_ready(server, **options, promise="snapshot-isolation")


def test_clients_connect_before_the_load():
    server = Server()

    async def main():
        async with database(server, operation_timeout_s=60) as (target, cluster):
            await target.connect_clients(cluster, ("n1",) * 6)
            server.answers["SELECT version"] = OSError("no further connection")
            for process in range(6):
                async with target.client(cluster, "n1", process) as client:
                    assert (await client.invoke(APPEND, 60)).outcome is Outcome.OK

    asyncio.run(main())
