"""Tests runs and the scripts of reports with PostgreSQL, also behind PgBouncer."""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import psycopg
import pytest
from psycopg.pq import PGconn, Ping

from harness.core.errors import EnvironmentFailure
from harness.optional.sql.forms import GUARDS
from harness.optional.sql.reporting.script import playable
from harness.reports.isolation import Proof
from harness.store import load_run
from tests.cli.commands import harness, until
from tests.sql.sql_runs import agrees_with_a_dict, append, running
from tests.support.load import load_until_written, without_live_check
from tests.support.ordinary_user import NOBODY
from tests.support.packages import need_file
from tests.unit.reports import transactions as made

pytestmark = pytest.mark.systems

USER = NOBODY if os.geteuid() == 0 else None
"""PostgreSQL and PgBouncer refuse to run as root."""

WEAK_LEVELS = {
    "write skew": (made.WRITE_SKEW, "repeatable-read"),
    "phantom write skew": (made.PHANTOM, "repeatable-read"),
    "read skew": (made.READ_SKEW, "read-committed"),
    "lost update": (made.LOST_UPDATE, "read-committed"),
    "non-repeatable read": (made.NON_REPEATABLE_READ, "read-committed"),
    "phantom read": (made.ROW_GONE, "read-committed"),
}
"""Anomalies, each with the strongest level at which PostgreSQL allows it."""


@pytest.fixture(scope="module")
def server() -> Iterator[Path]:
    """Starts a server that has only a Unix socket. Provides its folder."""
    need_file("pg_createcluster", "postgresql")
    programs = max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent
    with TemporaryDirectory() as folder:
        shutil.chown(folder, USER or os.geteuid())

        def call(program: str, *arguments: str) -> None:
            command = [str(programs / program), "-D", "data", *arguments]
            subprocess.run(command, cwd=folder, user=USER, check=True, stdout=subprocess.DEVNULL)

        call("initdb", "--username=test", "--auth=trust", "--no-locale", "-EUTF8", "--no-sync")
        options = f"-k {folder} -c listen_addresses= -c fsync=off -c lock_timeout=200"
        call("pg_ctl", "-l", "log", "-o", options, "start")
        try:
            with psycopg.connect(
                host=folder, user="test", dbname="postgres", autocommit=True
            ) as admin:
                admin.execute("CREATE USER app")
                admin.execute("CREATE DATABASE shop OWNER app")
            yield Path(folder)
        finally:
            call("pg_ctl", "-m", "immediate", "stop")


@pytest.fixture
def url(server: Path) -> str:
    """The URL of a database without tables, for a user without privileges."""
    found = f"postgresql://app@/shop?host={server}"
    with psycopg.connect(found) as user:
        user.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    return found


@pytest.fixture
def connect(url: str) -> Callable[[], Any]:
    return lambda: psycopg.connect(url, autocommit=True)


@contextmanager
def pgbouncer(server: Path, size: int) -> Iterator[str]:
    """Starts a pool of connections in transaction mode. Provides its URL."""
    need_file("/usr/sbin/pgbouncer", "pgbouncer")
    (server / "pool.ini").write_text(
        f"[databases]\nshop = host={server} user=app pool_size={size}\n[pgbouncer]\n"
        f"unix_socket_dir = {server}\nauth_type = any\npool_mode = transaction\n"
    )
    url = f"postgresql://app@:6432/shop?host={server}"
    with subprocess.Popen(["/usr/sbin/pgbouncer", "-q", "pool.ini"], cwd=server, user=USER) as pool:
        try:
            until(lambda: PGconn.ping(url.encode()) == Ping.OK, 60, "PgBouncer listens")
            yield url
        finally:
            pool.kill()


def repeats(script: str, connect: Callable[[], Any]) -> bool:
    """Whether all statements succeed with the answers in their comments."""
    lines = [*made.statements(script)]
    with ExitStack() as stack:
        sessions = {name: connect() for name in {it.session for it in lines}}
        for session in sessions.values():
            stack.callback(session.close)
        for session, statement, expected in lines:
            try:
                cursor = sessions[session].execute(statement)
            except psycopg.errors.SerializationFailure:
                return False
            if expected is not None and made.answer_of(cursor.fetchall()) != expected:
                return False
    return True


@pytest.mark.parametrize("name", WEAK_LEVELS)
def test_an_anomaly_appears_only_at_the_weak_level(name: str, connect: Callable[[], Any]) -> None:
    anomaly, level = WEAK_LEVELS[name]
    assert repeats(made.script_of(anomaly, isolation=level), connect)
    assert not repeats(made.script_of(anomaly, isolation="serializable"), connect)


def test_postgresql_has_no_dirty_reads(connect: Callable[[], Any]) -> None:
    for anomaly in (made.DIRTY_READ, made.INTERMEDIATE_READ):
        assert not repeats(made.script_of(anomaly, isolation="read-uncommitted"), connect)


def tables(connect: Callable[[], Any]) -> list[str]:
    with connect() as user:
        rows = user.execute("SELECT tablename FROM pg_tables WHERE schemaname = 'public'")
        return sorted(name for (name,) in rows)


def test_a_script_leaves_the_tables_as_they_were(connect: Callable[[], Any]) -> None:
    with connect() as user:
        user.execute("CREATE TABLE harness_example AS SELECT 7")
        assert repeats(made.script_of(made.WRITE_SKEW, isolation="read-committed"), connect)
        assert [*user.execute("TABLE harness_example")] == [(7,)]
    assert tables(connect) == ["harness_example"]


@pytest.mark.parametrize(
    ("found", "level", "limit_s", "repeated", "words"),
    [
        *((*it, 120, True, "the anomaly repeated") for it in WEAK_LEVELS.values()),
        (made.WRITE_SKEW, "serializable", 120, False, "session B got the error"),
        (made.STALE_READ, "serializable", 120, False, "session B saw 5 instead of no row"),
        (made.WRITE_SKEW, "read-committed", 0, None, "the time was over"),
    ],
)
def test_the_harness_plays_a_script(found, level, limit_s, repeated, words, url, connect, tmp_path):
    proof = Proof.of(found, "serializable", made.run(found, isolation=level))
    script = playable(found, proof.operations, proof.database)

    async def main():
        async with running(url, tmp_path, isolation=level) as (target, cluster):
            return await target.play(script, cluster, asyncio.get_running_loop().time() + limit_s)

    played = asyncio.run(main())
    assert played.repeated is repeated and words in played.sentence
    assert tables(connect) == ["harness_lists"]


@pytest.mark.soak
@pytest.mark.usefixtures("url")
def test_a_run_keeps_others_out_and_leaves_nothing_in_a_pool(server, tmp_path):
    state = """SELECT
        (SELECT count(*) FROM pg_settings WHERE source = 'session' AND name ~ 'timeout'),
        (SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'),
        (SELECT count(*) FROM pg_prepared_statements)"""

    async def main(pool):
        async with running(pool, tmp_path, locks=True) as (target, cluster):
            with pytest.raises(EnvironmentFailure, match="Another run uses this database"):
                await running(pool, tmp_path, locks=True).__aenter__()
            async with target.client(cluster, "n1", 0) as client:
                session = await client.primary()
                for _ in range(10):  # psycopg would prepare a statement that is repeated
                    await session.begin()
                    assert await session.execute("SHOW lock_timeout") == [["500ms"]]
                    await session.execute("COMMIT")

    with pgbouncer(server, 3) as pool, ExitStack() as others:
        for _ in range(2):
            asyncio.run(main(pool))
        for _ in range(3):  # Each open transaction gets another connection of the pool.
            assert [*others.enter_context(psycopg.connect(pool)).execute(state)] == [(0, 0, 0)]


def test_runs_keep_their_data_if_the_lock_is_lost(url, connect, tmp_path):
    async def other(element):
        async with running(url, tmp_path) as run:
            assert await append(run, element) == (element,)

    async def main(user):
        async with running(url, tmp_path, locks=True) as first:
            await append(first, 1)
            end = (
                "SELECT pg_terminate_backend(pid, 60000) FROM pg_locks WHERE locktype = 'advisory'"
            )
            assert [*user.execute(end)] == [(True,)]
            async with running(url, tmp_path, locks=True) as second:
                assert await append(second, 2) == (2,)
            await asyncio.gather(*map(other, range(4)))  # All want the table of the second run.
            assert await append(first, 3) == (1, 3)

    with connect() as user:
        asyncio.run(main(user))


@pytest.mark.parametrize("model", ["list-append", "closed-predicate"])
def test_all_forms_have_the_same_meaning(model, url, tmp_path):
    sent = agrees_with_a_dict(url, tmp_path, model)
    assert "MERGE INTO" in sent and " FOR " in sent


@pytest.mark.parametrize("name", GUARDS)
def test_conditional_writes_with_payloads(name, url, tmp_path):
    options = {"isolation": "read-committed", "sql_variety": (name,), "dataset": "large"}
    assert "NOT IN" in agrees_with_a_dict(url, tmp_path, "list-append", **options)


def test_a_run_reports_whether_its_anomaly_repeated(url, connect, tmp_path):
    weak = ("--isolation", "read-committed", "--promise", "serializable", "--time-limit", "120")
    done = harness("run", "--sql", url, *weak, cwd=tmp_path)
    folder = tmp_path / "runs/latest"
    played = [
        it.played for result in load_run(folder).results for it in result.anomalies if it.played
    ]
    assert any(it.repeated is not None for it in played), done.stdout
    for shown in (done.stdout, (folder / "report.html").read_text()):
        assert "The harness played the script" in shown
    record = load_run(folder)
    ran = (folder / "statements.jsonl").read_text()
    assert tables(connect) == ["harness_lists"]
    for anomaly in record.results[0].anomalies[:5]:
        proof = Proof.of(anomaly, "serializable", record)
        assert [*proof.statements] == [it.name for it in anomaly.transactions]
        assert all(it[:-1] in ran for own in proof.statements.values() for it in own)
    with connect() as user:
        assert [*user.execute("SELECT max(quorum_harness_owner) FROM harness_lists")] == [(0,)]


GREETER = """
import harness

class Greeter:
    def __init__(self, db):
        self.db = db

    @harness.operation(invariant=lambda is_equal: is_equal)
    def greet(self, key):
        return self.db.execute("SELECT ?::text", ["grüß"]).fetchone()[0] == "grüß"
"""


def test_an_application_gets_texts_from_a_database_without_an_encoding(server, tmp_path) -> None:
    with psycopg.connect(host=str(server), user="test", dbname="shop", autocommit=True) as admin:
        admin.execute("CREATE DATABASE plain OWNER app ENCODING SQL_ASCII TEMPLATE template0")
    (tmp_path / "greeter.py").write_text(GREETER, encoding="utf-8")
    options = "--sql", f"postgresql://app@/plain?host={server}", "--time-limit", "0.5"
    with load_until_written(20), without_live_check():
        done = harness("run", "--workload", "greeter.py", *options, cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
