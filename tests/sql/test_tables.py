"""Tests with SQLite which tables a run uses, and that it leaves all others alone."""

from __future__ import annotations

import asyncio
import fcntl
import os
import sqlite3
from contextlib import closing
from unittest.mock import patch

import pytest

from harness.optional.sql.adapter.target import SqlTarget
from tests.sql.sql_runs import append, running


@pytest.mark.parametrize(
    "own",
    [
        "TABLE harness_lists (k BIGINT PRIMARY KEY, v TEXT NOT NULL)",
        "TABLE harness_lists AS SELECT 1 AS k, '5' AS v",
        "TABLE HARNESS_LISTS AS SELECT 'saddle' AS name",
        "VIEW harness_lists AS SELECT * FROM harness_run",
        "INDEX harness_lists ON harness_run (k)",
    ],
)
def test_what_the_user_made_stays_as_it_is(own, tmp_path):
    async def main():
        for element in (1, 2):
            async with running(f"sqlite:///{tmp_path}/db", tmp_path) as run:
                assert await append(run, element) == (element,)
                assert run[0].settings()["table"] == "harness_lists_2"

    with closing(sqlite3.connect(tmp_path / "db")) as user:
        user.executescript(f"CREATE TABLE harness_run AS SELECT 0 AS k, 7 AS v; CREATE {own}")
        before = [*user.iterdump()]
        asyncio.run(main())
        assert [it for it in user.iterdump() if "harness_lists_2" not in it] == before
        assert [*user.execute("SELECT v FROM harness_lists_2 WHERE k = 1")] == [("2",)]


def test_a_second_run_without_the_lock_leaves_the_data_of_the_first(tmp_path):
    async def main(url):
        async with running(url, tmp_path) as first:
            await append(first, 1)
            async with running(url, tmp_path) as second:
                assert await append(second, 2) == (2,)
            assert await append(first, 3) == (1, 3)

    asyncio.run(main(f"sqlite:///{tmp_path}/db"))


@pytest.mark.linux
@pytest.mark.parametrize(("is_here", "is_alive"), [(True, False), (True, True), (False, False)])
def test_tables_are_dropped_only_if_their_run_has_surely_ended(tmp_path, is_here, is_alive):
    async def run(**more):
        async with running(f"sqlite:///{tmp_path}/db", tmp_path, **more):
            pass
        with closing(sqlite3.connect(tmp_path / "db")) as user:
            return {it for (it,) in user.execute("SELECT tbl_name FROM sqlite_master")}

    with (
        patch.object(SqlTarget, "release_resources"),
        patch("os.getpid", return_value=os.getpid() if is_alive else 2**30),
        patch("os.uname", return_value=os.uname() if is_here else os.uname_result(("other",) * 5)),
    ):
        left = asyncio.run(run(sql_variety=("tables",)))
    assert len(left) > 1
    expected = {"harness_lists"} if is_here and not is_alive else {*left, "harness_lists_2"}
    assert asyncio.run(run()) == expected


def test_the_file_of_sqlite_is_not_locked(tmp_path):
    async def main():
        async with running(f"sqlite:///{tmp_path}/db", tmp_path, locks=True):
            with (tmp_path / "db").open() as file:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)

    asyncio.run(main())
    assert not [*tmp_path.glob("*lock")]
