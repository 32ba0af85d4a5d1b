"""Tests clients of transactions: SQLite by its URL, classes and programs."""

from __future__ import annotations

import asyncio
import os
import sqlite3
import sys
from contextlib import closing
from decimal import Decimal
from pathlib import Path
from unittest.mock import patch

import pytest

import harness
from harness.cli import main
from harness.core.cluster import Provision
from harness.core.errors import UsageError
from harness.core.operations import FIRST_FINAL, Call, Outcome
from harness.core.protocols import TargetOptions
from harness.runs.plan import plugins
from harness.runs.plan.options import spec_from
from harness.runs.plan.system import System
from harness.runtime.unmanaged import Unmanaged
from harness.target.adapters.custom.steps import answered_steps
from harness.target.adapters.custom.target import CustomTarget

EXAMPLE = Path(__file__).parents[2] / "examples/sqlite/transactions.py"
CALL = Call("txn", None, (("r", 3, None), ("append", 3, 7)))
DONE = (("r", 3, (1, 4)), ("append", 3, 7))


@pytest.fixture(autouse=True)
def own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def invoke(target, *calls, process=0, ready=False):
    """The completions of some calls of one client."""

    async def run():
        async with Unmanaged().provision(Provision("test", ("n1",), Path())) as cluster:
            if ready:
                await target.await_ready(cluster, 60)
            client = target.client(cluster, "n1", process)
            try:
                return [await client.invoke(it, 60) for it in calls]
            finally:
                await client.close()

    return asyncio.run(run())


# -- SQL ----------------------------------------------------------------------------------------


def txn(*steps):
    return Call("txn", None, steps)


@pytest.mark.parametrize(
    ("workload", "calls"),
    [
        (
            "list-append",
            {
                txn(("r", 1, None), ("append", 1, 5)): (("r", 1, None), ("append", 1, 5)),
                txn(("append", 1, 6), ("r", 1, None)): (("append", 1, 6), ("r", 1, (5, 6))),
            },
        ),
        (
            "closed-predicate",
            {
                txn(("insert", 1, 5), ("w", 2, 4), ("w", 2, 5)): ...,
                txn(("w", 3, 5), ("delete", 3, None)): ...,
                txn(("w", 2, 9), ("insert", 1, 6)): Outcome.FAIL,
                txn(("rp", ("=", 5), None)): (("rp", ("=", 5), ((1, 5), (2, 5))),),
            },
        ),
        (
            "register",
            {
                Call("cas", "k", (None, 1)): None,
                Call("cas", "k", (2, 3)): Outcome.FAIL,
                Call("increment", "k", 4): None,
                Call("read", "k"): 5,
            },
        ),
        ("set", {Call("add", "k", 2): None, Call("add", "k", 1): None, Call("read", "k"): (2, 1)}),
        (
            "bank",
            {
                Call("open", "k", ("a", "b", 10)): None,
                Call("transfer", "k", ("a", "b", 7)): None,
                Call("transfer", "k", ("a", "b", 4)): Outcome.FAIL,
                Call("snapshot", "k", ("a", "b", "c")): (3, 17, None),
            },
        ),
    ],
)
def test_sqlite_carries_out_each_workload_in_empty_tables(workload, calls):
    with closing(sqlite3.connect("test.db")) as db:
        db.executescript("CREATE TABLE mine (v); INSERT INTO mine VALUES (1)")
        for _ in range(2):
            spec = spec_from({"sql": "sqlite:///test.db", "workload": workload, "txn_pause": 0})
            done = invoke(System(spec).target, *calls, ready=True)
            found = [it.value if it.outcome is Outcome.OK else it.outcome for it in done]
            assert found == [call.value if it is ... else it for call, it in calls.items()]
        assert db.execute("SELECT v FROM mine").fetchall() == [(1,)]
        assert db.execute("PRAGMA journal_mode").fetchall() == [("delete",)]


def run(**options):
    """A run that ends after a fixed number of transactions, however slow the machine is."""
    kind = plugins.load("workloads", "list-append")
    left, next_call = iter(range(250)), kind.next

    def limited(self, thread):
        return None if next(left, None) is None else next_call(self, thread)

    with patch.object(kind, "next", limited):
        return harness.run(concurrency=2, rate=0, txn_pause=1, seed=1, **options)


def test_a_url_is_enough_for_a_verdict():
    result = run(sql="sqlite:///test.db")
    assert result.passed, result.story
    assert "kept strict serializable" in result.story


@pytest.mark.slow
def test_the_example_of_a_class_passes_on_the_data_of_an_earlier_run():
    with closing(sqlite3.connect("lists.db")) as db:
        db.execute("CREATE TABLE lists (key INTEGER PRIMARY KEY, items TEXT)")
        db.executemany("INSERT INTO lists VALUES (?, '[99]')", [[it] for it in range(1, 20)])
        db.commit()
    result = run(runtime="none", client=EXAMPLE)
    assert result.passed, result.story


@pytest.mark.slow
def test_an_impossible_answer_is_a_violation():
    class Corrupts:
        def __init__(self, node):
            pass

        def connect(self):
            db = sqlite3.connect("test.db")
            db.text_factory = lambda text: text.decode().replace(",", ";")
            return db

    result = run(runtime="none", client=Corrupts)
    assert not result.passed
    assert "not a list of numbers" in result.story


def test_the_password_is_in_no_file_and_no_output(monkeypatch, capsys):
    def refuse(**settings):
        raise Exception(f"password authentication failed ({len(settings['password'])} letters)")

    monkeypatch.setattr("psycopg.connect", refuse)
    with patch.dict(os.environ):
        assert main(["run", "--sql", "postgresql://app:hunter2@db.invalid/shop"]) == 2
    output = " ".join("".join(capsys.readouterr()).split())
    assert "authentication failed (7 letters)" in output
    stored = "".join(it.read_text() for it in Path("runs").rglob("*.*"))
    assert "${HARNESS_SQL_PASSWORD" in stored
    assert "hunter2" not in stored + output


# -- classes and programs -----------------------------------------------------------------------


def target_of(client):
    options = TargetOptions(
        client=client,
        workload="list-append",
        model="list-append",
        isolation="read-committed",
        txn_pause_ms=4,
    )
    return CustomTarget(options)


class Blocking:
    def __init__(self, node):
        assert node.isolation == "read-committed"

    def transaction(self, ops):
        assert ops == [("r", 3), ("append", 3, 7)]
        return [[1, 4] if op[0] == "r" else None for op in ops]


class Awaiting(Blocking):
    async def transaction(self, ops):
        assert len([*ops]) == 2  # This loop must not block.
        return [[1, 4] if op[0] == "r" else None async for op in ops]


@pytest.mark.parametrize(("kind", "sleep"), [(Blocking, "time"), (Awaiting, "asyncio")])
@pytest.mark.parametrize("process", [0, FIRST_FINAL])
def test_a_class_gets_the_steps_with_pauses_between_them(kind, sleep, process):
    with patch("time.sleep") as blocking, patch("asyncio.sleep") as awaited:
        (done,) = invoke(target_of(kind), CALL, process=process)
    assert done.value == DONE
    used, other = (blocking, awaited) if sleep == "time" else (awaited, blocking)
    pauses = [it.args[0] for it in used.call_args_list]
    assert not any(pauses) if process else len(pauses) == 1 and 0 < pauses[0] <= 0.004
    assert not other.called


@pytest.mark.parametrize(
    ("error", "call", "outcome"),
    [
        (harness.Failed("conflict"), CALL, Outcome.FAIL),
        (OSError(), CALL, Outcome.INFO),
        (OSError(), txn(("r", 3, None)), Outcome.FAIL),
    ],
)
def test_an_exception_leaves_the_outcome_of_a_change_unknown(error, call, outcome):
    class Raises(Blocking):
        def transaction(self, ops):
            raise error

    assert invoke(target_of(Raises), call)[0].outcome is outcome


def test_a_program_gets_one_line_for_a_transaction():
    Path("program.txt").write_text(
        "import json, os, sys\n"
        "assert os.environ['HARNESS_ISOLATION'] == 'read-committed'\n"
        "assert os.environ['HARNESS_TXN_PAUSE_MS'] == '4'\n"
        "request = json.loads(input())\n"
        "assert (request['f'], request['value']) == ('txn', [['r', 3, None], ['append', 3, 7]])\n"
        "request['value'][0][2] = [1, 4]\n"
        "print(json.dumps({'ok': request['value']}))\n"
    )
    assert invoke(target_of(f"{sys.executable} program.txt"), CALL)[0].value == DONE


@pytest.mark.parametrize(
    ("step", "answer", "value"),
    [
        (("r", 3, None), [b"1", "4"], (1, 4)),
        (("r", 3, None), [], None),
        (("r", 3, None), ["r", 3, [1.0, Decimal(4)]], (1, 4)),
        (("rp", ("=", 5), None), {2: 5, 1: 5}, ((1, 5), (2, 5))),
        (("rp", ("=", 5), None), ["rp", ["=", 5], [[1, 5]]], ((1, 5),)),
        (("rp", ("=", 5), None), [], ()),
    ],
)
def test_answers_may_have_the_types_of_drivers(step, answer, value):
    assert answered_steps(txn(step), [answer], "list-append", "it") == ((*step[:2], value),)


@pytest.mark.parametrize(
    "answers",
    [
        None,
        [[1, 4]],
        [None, [1, 4]],
        ["14", None],
        [{1, 4}, None],
        [4, None],
        [[1.5], None],
        [[True], None],
        [[1], False],
        [["r", 4, [1]], None],
        [[1], ["append", 3, 8]],
    ],
)
def test_a_malformed_answer_is_a_usage_error(answers):
    class Answers(Blocking):
        def transaction(self, ops):
            return answers

    with pytest.raises(UsageError, match=r"client Answers: transaction returned .*\. Return"):
        invoke(target_of(Answers), CALL)


def test_a_class_must_not_invent_a_value_for_a_missing_key():
    class Invents(Blocking):
        def transaction(self, ops):
            return [[0]]

    with pytest.raises(UsageError, match="for a key that has no value"):
        invoke(target_of(Invents), ready=True)


def test_connect_and_transaction_mean_nothing_beside_other_operations():
    Path("shop.py").write_text(
        "class Pool:\n"
        "    def connect(self): ...\n"
        "class Shop:\n"
        "    def __init__(self, node): ...\n"
        "    def connect(self): raise AssertionError\n"
        "    async def transaction(self): raise AssertionError\n"
        "    def read(self, key): return __import__('threading').current_thread().daemon and 3\n"
    )
    spec = spec_from({"runtime": "none", "client": "shop.py"})
    assert spec.workload == "register"
    assert invoke(System(spec).target, Call("read", "k"))[0].value == 3
