"""Tests that varied SQL keeps its meaning, finds bugs, and is shown as it ran."""

from __future__ import annotations

import re
import sqlite3
from contextlib import closing
from dataclasses import replace
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.errors import UsageError
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.protocols import WorkloadOptions
from harness.core.transcripts import SentStep, Transcript
from harness.core.verdict import Played
from harness.optional.sql.adapter.session import SqlError
from harness.optional.sql.dialects import DIALECTS, LISTS
from harness.optional.sql.forms import GUARDS, SAVEPOINT, UNDO, Form, conditional
from harness.optional.sql.reporting.statements import bystanders, what_ran
from harness.optional.sql.script import answering
from harness.optional.sql.variety import safe_forms
from harness.reports.isolation import Proof
from harness.store.transcripts import STATEMENTS, load_transcripts, transcript_line
from harness.workloads.transactions import MOST_WRITES, ListAppend, RwRegister
from tests.cli.commands import harness
from tests.sql.fake_database import Server, get_ready
from tests.sql.sql_runs import agrees_with_a_dict, plan_of
from tests.unit.reports import transactions as made


@pytest.mark.parametrize("model", ["list-append", "rw-register", "closed-predicate"])
@pytest.mark.parametrize("dataset", ["small", "large"])
def test_all_forms_have_the_same_meaning(model, dataset, tmp_path):
    sent = agrees_with_a_dict(f"sqlite:///{tmp_path}/db", tmp_path, model, dataset=dataset)
    for words in ("DO UPDATE", "DO NOTHING", "\nUPDATE", "ROLLBACK TO", "BETWEEN", "WHERE k2"):
        assert words in sent
    assert ("NOT IN" in sent) and ("payload" not in sent)
    assert "RETURNING v" in sent and "RETURNING CASE" in sent
    assert ("DELETE" in sent) == (model != "list-append")
    assert (len({*re.findall(r"harness_\w+", sent)}) == 1) == (model == "closed-predicate")
    with closing(sqlite3.connect(tmp_path / "db")) as user:
        assert len([*user.execute("SELECT * FROM sqlite_master WHERE type = 'table'")]) == 1


@pytest.mark.slow
@pytest.mark.parametrize("name", ["duckdb", "turso"])
def test_databases_without_a_server(name, tmp_path):
    level = DIALECTS[name].default_level
    url = f"{name}:///{tmp_path}/a.db"
    assert "DO NOTHING" in agrees_with_a_dict(url, tmp_path, "list-append", isolation=level)


def test_wide_rows_fill_pages(tmp_path):
    url = f"sqlite:///{tmp_path}/db"
    agrees_with_a_dict(url, tmp_path, "rw-register", sql_variety=("wide-rows",))
    with closing(sqlite3.connect(tmp_path / "db")) as user:
        assert user.execute("PRAGMA page_count").fetchone()[0] > 20


def test_the_answer_of_an_undone_read_precedes_the_rollback():
    assert answering((SAVEPOINT, "INSERT", UNDO)) == 1
    assert answering((SAVEPOINT, "INSERT", UNDO, "SELECT")) == 3


def test_an_error_keeps_its_cause():
    error = SqlError(Exception("Failed.\nError: closed\nOriginal error: no rows\nLINE 1: SELECT"))
    assert str(error) == "Failed. Original error: no rows"


def test_the_seed_decides_the_statements(tmp_path):
    url, names = f"sqlite:///{tmp_path}/db", ("savepoints", "scans")
    one, same, other = (
        agrees_with_a_dict(url, tmp_path, "list-append", sql_variety=names, seed=it)
        for it in (1, 1, 2)
    )
    assert one == same != other
    assert "k2" not in one


FORGETFUL = """
import sqlite3

class Cursor(sqlite3.Cursor):
    def execute(self, text, *rest):
        return super().execute(text.replace("ROLLBACK TO", "RELEASE"), *rest)

class Connection(sqlite3.Connection):
    def cursor(self):
        return super().cursor(Cursor)

class Shop:
    def __init__(self, node): ...
    def connect(self):
        return sqlite3.connect("db", factory=Connection)
"""


def test_a_run_finds_a_savepoint_that_undoes_nothing_and_shows_it(tmp_path):
    (tmp_path / "shop.py").write_text(FORGETFUL)
    options = "--runtime none --client shop.py:Shop --concurrency 1 --txn-pause 0 --seed 1"
    options += " --sql-variety savepoints"
    done = harness("run", *options.split(), cwd=tmp_path)
    assert done.returncode == 1, done.stdout + done.stderr
    script = (tmp_path / "runs/latest/anomaly.sql").read_text()
    assert "ROLLBACK TO SAVEPOINT" in done.stdout and "ROLLBACK TO SAVEPOINT" in script
    assert "For SQLite" in script
    assert "the anomaly repeated" in done.stdout


def test_a_script_has_older_rows_and_a_bystander():
    record = made.run(made.WRITE_SKEW)
    one, two = record.history.operations
    call = Call("txn", None, (("append", 4, 8), ("append", 99, 1)))
    third = Operation(two.index + 1, 9, call, Outcome.OK, two.start, two.end, call.value)

    def sent(name, *times):
        steps = (
            SentStep("t", "", (f"{name}{at} t",), name == "B" and at == 1, times[at])
            for at in (0, 1)
        )
        return Transcript("mysql", (*steps,), times[2])

    known = {
        one.index: sent("A", 10, 20, 30),
        two.index: sent("B", 40, 60, 70),
        third.index: sent("C", 45, 46, 47),
    }
    record = replace(
        record,
        history=History((one, two, third)),
        transcripts=lambda wanted: {it: known[it] for it in wanted},
    )
    proof = Proof.of(
        replace(made.WRITE_SKEW, played=Played(True, "", third.index)), "serializable", record
    )
    assert [*bystanders(proof.anomaly, proof.operations, record)] == [third.index]
    assert what_ran(proof.anomaly, record).concurrent == {third.index: ["C0 t"]}
    later = replace(record, history=History((one, two, replace(third, start=two.end or 0))))
    assert not what_ran(proof.anomaly, later).concurrent
    lines = [*made.statements(proof.script())]
    own = [(it[1][:2], it[2]) for it in lines if re.match(r"[ABC]\d harness_|ROLLBACK", it[1])]
    assert own == [
        ("A0", "0"),
        ("A1", None),
        ("C0", None),
        ("B0", "no row"),
        ("B1", None),
        ("RO", None),
    ]


@pytest.mark.parametrize("guard", GUARDS)
def test_a_proof_has_the_whole_conditional_write_of_a_long_list(guard):
    old, form = ",".join(map(str, range(1, MOST_WRITES))), Form(guard=guard)
    write = conditional(("append", 1, MOST_WRITES), old, LISTS, DIALECTS["postgresql"], form)
    texts = tuple(statement.with_literals() for statement in write)
    sent = Transcript("postgresql", (SentStep("t", "", texts, True, 1),), 2)
    record = made.run(made.WRITE_SKEW)
    record = replace(record, transcripts=lambda wanted: dict.fromkeys(wanted, sent))
    proof = Proof.of(made.WRITE_SKEW, "serializable", record)
    assert proof.statements["T1"] == [f"{text};" for text in texts]


def test_damaged_lines_of_statements_are_left_out(tmp_path):
    sent = Transcript("mysql", (SentStep("t", "", ("SELECT 1",), False, 1),), 2)
    lines = b'{"of":1,"transcript":7}\n', transcript_line(2, sent), transcript_line(3, sent)[:-9]
    (tmp_path / STATEMENTS).write_bytes(b"".join(lines))
    assert load_transcripts(tmp_path, {1, 2, 3}) == {2: sent}


def test_no_form_shows_what_its_level_allows():
    def forms(level):
        return [it for _, it in safe_forms(DIALECTS["mariadb"], level)]

    assert not any(it.lock or it.read for it in forms("repeatable-read"))
    assert not any(it.write == "delete-insert" for it in forms("read-committed"))
    assert not any("ROLLBACK" in it.savepoint for it in forms("read-uncommitted"))


@pytest.mark.parametrize(
    ("group", "word"),
    [("all-writes", "DELETE"), ("all-locks", "RETURNING"), ("all-searches", "BETWEEN")],
)
def test_a_group_varies_only_its_own_statements_as_far_as_they_work(tmp_path, group, word):
    url = f"sqlite:///{tmp_path}/db"
    sent = agrees_with_a_dict(url, tmp_path, "rw-register", sql_variety=(group,))
    assert {*re.findall("DELETE|RETURNING|BETWEEN", str(sent))} == {word}


def test_what_cannot_work_is_refused(tmp_path):
    url = f"sqlite:///{tmp_path}/db"
    with pytest.raises(UsageError, match="savepoints"):
        plan_of(sql=url, sql_variety="savepoint")
    with pytest.raises(UsageError, match="--sql-variety needs"):
        plan_of(sql=url, sql_variety="merge", workload="bank")
    with pytest.raises(UsageError, match="cannot use merge"):
        agrees_with_a_dict(url, tmp_path, "list-append", sql_variety=("merge",))
    with pytest.raises(UsageError, match="in memory"):
        get_ready(Server(), connection=lambda _: sqlite3.connect(":memory:"))
    with pytest.raises(UsageError, match="no such function"):
        get_ready(Server(answers={"SELECT version": Exception("no such function: version")}))


@given(st.sampled_from([ListAppend, RwRegister]), st.integers(2, 5), st.integers())
def test_short_keys_keep_the_rules_of_their_workload(kind, length, number):
    workload = kind(Random(number), WorkloadOptions(("n1",), 1, txn_length=length, short_keys=True))
    written = set()
    for steps in (workload.next(0).value for _ in range(400)):
        assert 0 < len(steps) <= length
        for at, (f, key, value) in enumerate(steps):
            assert f != "w" or ("r", key, None) in steps[:at]
            assert (key, value) not in written
            written |= set() if f == "r" else {(key, value)}
    finally_read = {key for _, call in workload.final() for _, key, _ in call.value}
    assert {key for key, _ in written} <= finally_read
