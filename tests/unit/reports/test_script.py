"""Tests the scripts that repeat an anomaly, among others on a small database in memory."""

from __future__ import annotations

import random
import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any

import pytest

from harness.checker import check_isolation
from harness.core.isolation import ISOLATION_LEVELS
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.verdict import Anomaly, Verdict
from harness.optional.sql.reporting.script import playable
from harness.optional.sql.script import Script
from harness.reports.isolation import Proof, examples
from tests.oracles.random_transactions import MODELS, random_history
from tests.support.marks import in_soak
from tests.unit.reports import golden
from tests.unit.reports import transactions as made
from tests.unit.reports.transactions import anomaly, answer_of, script_of, statements

LEVELS = ("read-uncommitted", "read-committed", "repeatable-read", "snapshot-isolation")


class Refused(Exception):
    """A statement would wait for a lock, or fail."""


@dataclass
class Open:
    written: dict[int, Any] = field(default_factory=dict)
    snapshot: dict[int, Any] | None = None


@dataclass
class Database:
    """Has MySQL's three weak levels, and snapshot isolation. A row is a list or a number."""

    level: str
    rows: dict[int, Any] = field(default_factory=dict)
    open: dict[object, Open] = field(default_factory=dict)

    def step(self, session: object, f: str, key: Any, value: Any) -> Any:
        own = self.open.setdefault(session, Open())
        if f not in ("r", "rp") and any(key in it.written for it in self.others(own)):
            raise Refused
        if own.snapshot is None and (f in ("r", "rp") or self.level == LEVELS[3]):
            own.snapshot = dict(self.rows)
        seen = dict(self.rows if self.level in LEVELS[:2] else own.snapshot or {})
        for other in self.others(own) if self.level == LEVELS[0] else ():
            seen |= other.written
        seen |= own.written
        if f == "r":
            return seen.get(key)
        if f == "rp":
            return tuple(sorted(it for it in seen.items() if it[1] == key[1]))
        current = (self.rows | own.written).get(key)
        if self.level == LEVELS[3] and current != seen.get(key):
            raise Refused
        own.written[key] = (*(current or ()), value) if f == "append" else value
        return value

    def others(self, own: Open) -> list[Open]:
        return [it for it in self.open.values() if it is not own]

    def end(self, session: object, *, commit: bool = True) -> None:
        written = self.open.pop(session, Open()).written
        self.rows |= written if commit else {}


def repeats(script: str, level: str) -> bool:
    """Whether all statements of a script succeed with the answers in its comments."""
    database, began = Database(level), set()
    for session, statement, expected in statements(script):
        numbers, verb = [*map(int, re.findall(r"\b\d+", statement))], statement.split()[0]
        rows = []
        if verb in ("BEGIN", "START"):
            assert session not in began
            began.add(session)
        elif verb in ("COMMIT", "ROLLBACK"):
            began.remove(session)
            database.end(session, commit=verb == "COMMIT")
        elif "WHERE v" in statement:
            rows = database.step(session, "rp", ("=", *numbers), None)
        elif verb == "SELECT":
            found = database.step(session, "r", numbers[0], None)
            text = ",".join(map(str, found)) if isinstance(found, tuple) else found
            rows = [] if found is None else [[text]]
        elif verb == "INSERT":
            try:
                database.step(session, "append" if "CONCAT" in statement else "w", *numbers[:2])
            except Refused:
                return False
        if session not in began:
            database.end(session)
        if expected not in (None, answer_of(rows)):
            return False
    assert not began
    return True


def random_transactions(rng: random.Random, level: str, write: str) -> Anomaly | None:
    """Three transactions with the answers of a random interleaving. None if it would wait."""
    database = Database(level)
    steps: list[list[Any]] = [[], [], []]
    turns = [number for number in range(3) for _ in range(rng.randint(2, 4))]
    rng.shuffle(turns)
    for turn, number in enumerate(turns):
        f, key = rng.choice(["r", write]), rng.randint(1, 3)
        try:
            if number in turns[turn + 1 :]:
                steps[number].append((f, key, database.step(number, f, key, 10 + turn)))
            else:
                database.end(number)
        except Refused:
            return None
    return anomaly("any", steps)


@pytest.mark.slow
@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("write", ["append", "w"])
def test_a_script_gives_the_answers_of_any_interleaving(
    level: str, write: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Most of these interleavings have no anomaly, and would get no script.
    monkeypatch.setattr("harness.optional.sql.reporting.script.may_be_serial", lambda *_: False)
    rng = random.Random(1)
    found = [it for _ in range(150) if (it := random_transactions(rng, level, write))]
    assert len(found) > 40
    for it in found:
        script = script_of(it, isolation=level, sql="mariadb://")
        assert repeats(script, level), script


@pytest.mark.parametrize(
    ("found", "level"),
    [
        (made.DIRTY_READ, "read-uncommitted"),
        (made.INTERMEDIATE_READ, "read-uncommitted"),
        (made.READ_SKEW, "read-committed"),
        (made.ROW_GONE, "read-committed"),
        (made.TWO_QUERIES, "read-committed"),
        (made.CURRENT_ROW, "repeatable-read"),
        (made.LOST_UPDATE, "repeatable-read"),
        (made.OLD_SNAPSHOT, "repeatable-read"),
    ],
)
def test_an_anomaly_appears_at_its_level_but_not_at_the_next(found: Anomaly, level: str) -> None:
    script = script_of(found, isolation=level, sql="mariadb://")
    assert repeats(script, level), script
    assert not repeats(script, LEVELS[LEVELS.index(level) + 1])


def test_no_write_waits_even_if_the_level_forbids_the_answers() -> None:
    script = script_of(made.OLD_SNAPSHOT, isolation="read-committed", sql="mariadb://")
    assert repeats(script, "repeatable-read")


def test_a_write_skew() -> None:
    golden.check("write-skew.sql", script_of(made.WRITE_SKEW))


def headings(script: str) -> list[str]:
    return re.findall(r"^-- Session (.*: T\d)$", script, re.MULTILINE)


def test_a_stale_read_follows_the_commit_in_another_session() -> None:
    script = script_of(made.STALE_READ, nodes=["n1", "n2"])
    assert headings(script) == ["A at n1: T1", "B at n2: T2"]
    assert "No order of the statements" in script
    assert "No order of the statements" not in script_of(made.WRITE_SKEW)


def with_operations(found: Anomaly, **fields: tuple[Any, ...]) -> str:
    """The script of a run whose operations have these values in some fields."""
    record = made.run(found)
    operations = [
        replace(it, **{name: values[place] for name, values in fields.items()})
        for place, it in enumerate(record.history.operations)
    ]
    return Proof.of(found, "serializable", replace(record, history=History(operations))).script()


def test_contradicting_answers_keep_the_order_of_the_run() -> None:
    script = with_operations(made.LONG_FORK, start=(20, 60, 0, 40), end=(30, 70, 10, 50))
    assert headings(script) == ["A: T3", "B: T1", "A: T4", "B: T2"]


def test_a_process_keeps_its_session() -> None:
    script = with_operations(
        made.LONG_FORK, start=(0, 20, 40, 60), end=(10, 30, 50, 70), process=(1, 2, 3, 1)
    )
    assert headings(script) == ["A: T1", "B: T2", "B: T3", "A: T4"]


def test_reads_at_a_replica_are_marked() -> None:
    script = script_of(made.STALE_READ, sql="postgresql://a", sql_replica="postgresql://b")
    assert "-- Session B at the replica: T2\nBEGIN ISOLATION LEVEL REPEATABLE READ;" in script
    assert "-- Session A at n1: T1\nBEGIN ISOLATION LEVEL SERIALIZABLE;" in script


@pytest.mark.parametrize(
    ("promise", "level"),
    [
        ("strict-serializable", "SERIALIZABLE"),
        ("strong-session-read-committed", "READ COMMITTED"),
        ("repeatable-read", "SERIALIZABLE"),
        ("causal", "REPEATABLE READ"),
    ],
)
def test_a_recorded_history_gets_the_level_of_its_promise(promise: str, level: str) -> None:
    assert f"BEGIN ISOLATION LEVEL {level};" in Proof.of(made.READ_SKEW, promise, None).script()


def test_keys_and_values_cannot_become_statements() -> None:
    key, value = "x\nDROP TABLE users; --", "'); DROP TABLE users; \r\\! ls"
    found = anomaly(
        "G-single-item",
        [[("w", key, value), ("w", 1, 2**70)], [("r", key, None), ("r", 1, 2**70)]],
        [(1, "wr", 1), (2, "rw", key)],
    )
    script = script_of(found, isolation="read-committed")
    assert repeats(script, "read-committed")
    assert all(line.startswith("-- ") for line in script.splitlines() if "users" in line)
    assert str(2**70) not in " ".join(it.statement for it in statements(script))


def test_there_is_no_script_for_unknown_predicates_or_long_proofs() -> None:
    assert script_of(anomaly("G2", [[("rp", ("mod", 2, 0), ())]])) == ""
    assert script_of(anomaly("G0", [[("append", 1, it)] for it in range(40)])) == ""


@pytest.mark.timeout(10)
def test_an_element_that_was_read_twice_is_appended_once() -> None:
    script = script_of(anomaly("duplicate-elements", [[("append", 1, 1)], [("r", 1, (1, 1))]]))
    assert script.count("INSERT") == 1
    assert "-- saw: 1,1" in script


@pytest.mark.parametrize("write", ["append", "w"])
def test_the_read_that_shows_a_loss_follows_the_commit(write: str) -> None:
    lost = anomaly("lost", [[(write, 1, 5)], [("r", 1, None)]])
    script = with_operations(lost, start=(0, 20), end=(10, 30))
    assert headings(script) == ["A: T1", "B: T2"]
    assert not any(repeats(script, it) for it in LEVELS)
    assert with_operations(lost, start=(0, 5), end=(10, 30)) == ""


def random_proofs(number: int) -> Iterator[tuple[str, str, Proof]]:
    """The model, the promise and the proof of each violation in some random histories."""
    record = replace(made.run(made.WRITE_SKEW), plan=None)
    for seed in range(number):
        kind, history = random_history(f"script {seed}")
        promise = random.Random(seed).choice([*ISOLATION_LEVELS])
        result = check_isolation(history, promise, model=MODELS[kind])
        for found in examples(result) if result.anomalies else ():
            yield MODELS[kind], promise, Proof.of(found, promise, replace(record, history=history))


def history_of(script: Script) -> History:
    """What the harness would record if a database gave the answers of a script."""
    done: list[Operation] = []
    begun: dict[str, tuple[int, list[Any]]] = {}
    for at, line in enumerate(script.lines):
        is_alone = line.session not in begun and line.action != "BEGIN"
        start, steps = begun.setdefault(line.session, (2 * at, []))
        f, key = line.action[0], line.action[1]
        if line.answer:
            numbers = tuple(map(int, re.findall(r"\d+", line.answer)))
            rows = tuple(zip(numbers[::2], numbers[1::2], strict=False))
            value = numbers if script.tables[0].value == "TEXT" else next(iter(numbers), None)
            steps.append((f, key, rows if f == "rp" else value))
        elif isinstance(line.action, tuple) and f not in ("r", "rp"):
            steps.append(line.action)
        if is_alone or line.action in ("COMMIT", "ROLLBACK"):
            del begun[line.session]
            outcome = Outcome.FAIL if line.action == "ROLLBACK" else Outcome.OK
            call = Call("init" if line.part == "T0" else "txn", None, tuple(steps))
            done.append(
                Operation(start, ord(line.session), call, outcome, start, 2 * at + 1, call.value)
            )
    return History(sorted(done, key=lambda it: it.start))


@pytest.mark.soak
@pytest.mark.parametrize("number", [400, in_soak(3_000)])
def test_the_answers_of_every_script_violate_the_promise(number: int) -> None:
    scripts = 0
    for model, promise, proof in random_proofs(number):
        if script := playable(proof.anomaly, proof.operations, proof.database):
            scripts += 1
            result = check_isolation(history_of(script), promise, model=model)
            assert result.verdict is Verdict.INVALID, f"{promise}\n{proof.script()}"
    assert scripts > number / 4
