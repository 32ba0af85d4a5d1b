"""Tests conditional writes and large data with SQLite, into which the tests put defects."""

from __future__ import annotations

import asyncio
import re
import sqlite3
from contextlib import closing
from random import Random
from typing import Any
from unittest.mock import patch

import pytest

from harness.checker.checks.isolation import check_isolation
from harness.core.operations import CRITICAL, Call, History, Operation, Outcome
from harness.core.protocols import WorkloadOptions
from harness.core.verdict import Verdict
from harness.optional.sql.adapter.session import Session
from harness.optional.sql.dialects import LISTS, SQLITE
from harness.optional.sql.forms import GUARDED_MERGE, GUARDS, Form, conditional
from harness.optional.sql.variety import Variety
from harness.workloads.predicates import ClosedPredicate
from harness.workloads.transactions import ListAppend, RwRegister
from tests.sql.sql_runs import running

IN_SQLITE = [name for name in GUARDS if name != GUARDED_MERGE]


def completions(folder, calls, defect=("", ""), model="list-append", **options):
    """Makes calls one after the other. ``defect`` replaces a pattern in their statements."""
    send = Session.send

    def faulty_send(session, statement, parameters=()):
        return send(session, re.sub(defect[0], defect[1], statement), parameters)

    async def main():
        url = f"sqlite:///{folder}/db?synchronous=off"
        async with (
            running(url, folder, workload=model, model=model, **options) as (target, cluster),
            target.client(cluster, "n1", 0) as client,
        ):
            with patch.object(Session, "send", faulty_send):
                return [await client.invoke(call, 60) for call in calls]

    return asyncio.run(main())


def appends():
    return [Call("txn", None, (("append", 1, element), ("r", 1, None))) for element in range(1, 20)]


def critical_errors(done):
    return [it.error for it in done if (it.error or "").startswith(CRITICAL)]


@pytest.mark.parametrize("guard", IN_SQLITE)
@pytest.mark.parametrize("row", ["1,2", "1,2,3", "0"])
def test_a_conditional_write_appends_once_to_any_row(guard, row):
    with closing(sqlite3.connect(":memory:")) as db:
        db.execute(SQLITE.create(LISTS))
        db.execute("INSERT INTO harness_lists VALUES (5, ?)", [row])
        for statement in conditional(("append", 5, 4), "1,2", LISTS, SQLITE, Form(guard=guard)):
            db.execute(statement.with_literals())
        assert [*db.execute("SELECT v FROM harness_lists")] == [(f"{row},4",)]


@pytest.mark.parametrize("defect", [("WHERE k = . AND", r"\g<0> 0 AND"), ("NOT IN", "IN")])
def test_a_wrong_number_of_changed_rows_is_critical(defect, tmp_path):
    done = completions(tmp_path, appends(), defect, sql_variety=("conditional-update",))
    assert "had to be written once" in critical_errors(done)[0]
    assert {it.outcome for it in done} == {Outcome.OK, Outcome.INFO}  # All have committed.


def test_a_wrong_number_does_not_count_without_a_commit(tmp_path):
    steps = [("append", 1, element) for element in range(1, 20)]
    calls = [Call("txn", None, (*steps, ("insert", 1, 20))), *appends()[:1]]
    done = completions(tmp_path, calls, ("NOT IN", "IN"), sql_variety=("conditional-update",))
    assert [it.outcome for it in done] == [Outcome.FAIL, Outcome.OK]
    assert not critical_errors(done)


def test_no_read_waits_for_a_row_that_read_committed_may_miss():
    forms = (Form(guard="conditional-delete"), Form(lock="FOR UPDATE"), Form(read="update"))
    variety = Variety((LISTS,), frozenset(GUARDS), forms, level="read-committed")
    rng, deleted, locked = Random(1), set(), set()
    for key in [*range(2000)] * 3:
        (form,) = variety.forms_of([("append", key, 1)], rng)
        deleted |= {key} if form.guard else set()
        locked |= {key} if form.lock or form.read else set()
    assert deleted and locked and not deleted & locked
    assert all(map(variety.may_miss, deleted))


@pytest.mark.parametrize(
    ("defect", "words"),
    [
        (("v, payload FROM", "v, substr(payload, 1, length(payload) - 1) FROM"), "bytes instead"),
        (("v, payload FROM", "v, replace(payload, 'a', 'b') FROM"), "changed bytes"),
        ((r"payload = \?", "payload = coalesce(payload, ?)"), "with 2, but its payload is value 1"),
    ],
)
def test_a_damaged_payload_is_critical(defect, words, tmp_path):
    done = completions(tmp_path, appends(), defect, dataset="large")
    assert any(words in error for error in critical_errors(done))


def large_load(kind) -> list[Any]:
    workload = kind(Random(1), WorkloadOptions(("n1",), 1, is_large=True))
    calls = [*iter(workload.filling_call, None), *(workload.next(0) for _ in range(300))]
    return calls + [call for _, call in workload.final()]


@pytest.mark.slow
@pytest.mark.parametrize("kind", [ListAppend, RwRegister, ClosedPredicate])
def test_a_large_load_agrees_with_a_dict_and_passes(kind, tmp_path):
    calls, rows = large_load(kind), dict[int, Any]()
    options = {"model": kind.model, "dataset": "large", "sql_variety": ("all",)}
    done = completions(tmp_path, calls, **options)
    assert not [it.error for it in done if it.error]
    for f, key, value in (step for it in done for step in it.value):
        if f == "rp":
            assert dict(value) == {row: it for row, it in rows.items() if it == key[1]}
        elif f == "r":
            assert value == rows.get(key)
        else:
            rows[key] = (*rows.get(key, ()), value) if f == "append" else value
    assert max(len(call.value) for call in calls) == 100
    operations = (
        Operation(at, 0, call, Outcome.OK, 2 * at, 2 * at + 1, it.value)
        for at, (call, it) in enumerate(zip(calls, done, strict=True))
    )
    assert check_isolation(History((*operations,))).verdict is Verdict.VALID


def test_a_range_that_a_savepoint_does_not_restore_is_noticed(tmp_path):
    options = {"dataset": "large", "sql_variety": ("savepoints",)}
    done = completions(
        tmp_path, large_load(RwRegister), ("ROLLBACK TO", "RELEASE"), "rw-register", **options
    )
    assert any(value == -999 for it in done for _, _, value in it.value or ())
