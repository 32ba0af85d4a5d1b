"""Operations as columns must behave like a list, and must stay columns in long histories."""

from __future__ import annotations

import pickle
import random
from collections import Counter
from dataclasses import replace
from itertools import pairwise
from unittest.mock import patch

import pytest

from harness.checker import check, parse_model, verify_witness
from harness.checker.checks.revisions import RevisionCheck
from harness.checker.checks.stale_reads import delays
from harness.checker.levels.sessions import Sessions
from harness.checker.model import Refused
from harness.checker.objects import judge_all
from harness.checker.search.limits import Budget, LimitReached
from harness.columns import selections
from harness.columns.selections import Columns, as_columns
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.values import Record, Value
from harness.core.verdict import Verdict
from harness.reports.model import build
from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices
from harness.runs.triage.steps import triage
from tests.support.edn_writer import to_edn
from tests.unit.checker.long_histories import long_history

VALUES = [None, 0, 1, True, 2, -1, "", "a", "1", 1.5, (1, 2), (None, "a"), ()]


def random_operations(rng):
    operations, now, position = [], 0, 0
    for index in range(rng.randrange(40)):
        now += rng.randrange(3)
        position += rng.choice([1] * 20 + [0, -3])
        f, outcome = rng.choice(["read", "write", "cas", "delete"]), rng.choice([*Outcome])
        value = (rng.randrange(3), rng.randrange(9)) if f == "cas" else rng.choice(VALUES)
        call = Call(f, rng.choice([1, True, "x"]), value)
        end = None if outcome is Outcome.INFO else now + rng.randrange(4)
        it = Operation(2 * index, rng.randrange(3), call, outcome, now, end, rng.choice(VALUES))
        operations.append(replace(it, position=position) if end is not None else it)
    return operations


def without_objects(operations):
    found = as_columns(operations)
    assert found is not None
    return Columns(found.rows)


@pytest.mark.parametrize("seed", range(4))
def test_columns_answer_like_lists(seed):
    rng = random.Random(seed)
    for _ in range(50):
        plain = random_operations(rng)
        low, high = rng.randrange(30), rng.randrange(60)
        wanted = [*rng.sample(VALUES, 3), rng.choice([9, (True, 2), Record(())])]

        def answers(operations, low=low, high=high, wanted=wanted):
            history = History(operations)
            reads = selections.of_form(operations, lambda it: it.call.f == "read")
            writes = selections.of_form(operations, lambda it: it.call.f != "read")
            yield history.called(), history.outcomes(), history.until_ns()
            yield reads, selections.unwritten(reads, writes), operations[low // 3 : high // 2]
            yield selections.unread(writes, reads), selections.unlisted(writes, reads)
            yield selections.counts(operations, "written"), selections.latest(operations, "end")
            yield selections.unmatched(reads, writes)
            yield [*reversed(operations)], operations[::2], operations[-1] if operations else None
            yield selections.between(operations, "start", low, high), delays(operations)
            yield selections.between(operations, "end", high=high)
            yield selections.called_within(operations, [(high, None), (low, high), (2, low + 2)])
            yield [*map(Sessions(operations).of, operations)]
            yield RevisionCheck().check(Evidence(history), Limits())
            for field in ("index", "key", "written", "result"):
                values = [0, 2, 9] if field == "index" else wanted
                yield selections.having(operations, field, values)
                yield selections.having(operations, field, values, not_=True)
                yield selections.distinct(operations, "key" if field == "index" else field)

        assert [*answers(without_objects(plain))] == [*answers(plain)]
        assert repr([*without_objects(plain)]) == repr(plain)


def test_columns_can_be_added_and_sent_to_other_processes():
    plain = long_history(random.Random(1), 200).operations
    found = without_objects(plain)
    assert found + plain[:1] == (*plain, plain[0])
    assert [*pickle.loads(pickle.dumps(found))] == plain
    assert [*zip(found, found, strict=True)] == [(it, it) for it in plain]


@pytest.mark.parametrize("value", [2**70, Record((("a", 1),)), (True, 1), 2.0, "\ud800"])
def test_unusual_values_are_compared_as_in_python(value):
    write = Operation(0, 0, Call("write", None, value), Outcome.OK, 0, 1)
    read = Operation(1, 0, Call("read"), Outcome.OK, 2, 3, value)
    for operations in ([write, read], as_columns([write, read])):
        assert check(History(operations), "register").verdict is Verdict.VALID
    wrong = as_columns([write, replace(read, result=3)])
    assert check(History(wrong), "register").verdict is Verdict.INVALID


def test_a_changed_copy_of_a_built_in_model_is_not_checked_as_the_original():
    history = History([Operation(0, 0, Call("read"), Outcome.OK, 0, 1, 5)])
    model = parse_model("register")
    assert check(history, model).verdict is Verdict.INVALID
    assert check(history, replace(model, init=5)).verdict is Verdict.VALID
    refuses = replace(model, init=5, step=lambda *_: Refused("no"), shape=lambda _: None)
    assert check(history, refuses).verdict is Verdict.INVALID


def many_keys(count):
    operations = [
        Operation(it, 0, Call("write", it % count, it), Outcome.OK, 2 * it, 2 * it + 1)
        for it in range(3_000)
    ]
    return History(operations)


def test_keys_that_are_checked_together_have_legal_orders():
    history, model = many_keys(50), parse_model("register")
    result = check(history, model)
    assert [*result.witness] == [*range(50)]
    assert verify_witness(history, model, result.witness) is None


def hard_keys():
    """Keys whose searches take far longer than the time between two checks of the budget."""
    operations = [
        Operation(100 * key + it, it, Call("add", key, 2 ** (it + 1)), Outcome.OK, 0, 1)
        for key in range(30)
        for it in range(40)
    ]
    reads = [
        Operation(9000 + it, 0, Call("read", it), Outcome.OK, 0, 1, 2**40 + 1) for it in range(30)
    ]
    return History([*operations, *reads])


def test_a_limit_stops_all_keys():
    with patch.object(Budget, "check", side_effect=LimitReached("the test")):
        judged = judge_all(hard_keys(), parse_model("counter"), Budget(Limits()), "auto")
    assert {it.limit for it in judged} == {"the test"}


def test_an_interrupt_stops_all_keys():
    with (
        patch.object(Budget, "check", side_effect=KeyboardInterrupt),
        pytest.raises(KeyboardInterrupt),
    ):
        judge_all(hard_keys(), parse_model("counter"), Budget(Limits()), "auto")


def long_file(path, *, stale, length=20_000):
    operations = []
    for it in range(0, length, 2):
        seen = it - 10 if stale and it == length * 3 // 4 else it
        operations += [
            Operation(it, 0, Call("write", None, it), Outcome.OK, 4 * it, 4 * it + 1),
            Operation(it + 1, 1, Call("read"), Outcome.OK, 4 * it + 2, 4 * it + 3, seen),
        ]
    path.write_text(to_edn(History(operations)))
    return path


@pytest.mark.parametrize("stale", [False, True])
def test_a_long_file_gets_its_verdict_from_few_python_objects(tmp_path, stale):
    with patch.object(Columns, "make", autospec=True, side_effect=Columns.make) as make:
        record = judge(long_file(tmp_path / "history.edn", stale=stale), Choices()).record
        report = build(triage(record))
    assert report.counts.ok == 20_000
    assert ("read 14990" in report.headline) is stale
    assert bool(report.notes) is stale  # the weaker levels
    assert 0 < sum(len(it.args[1]) for it in make.call_args_list) < 4_000


def test_a_refused_call_with_a_wrong_argument_is_ignored():
    operations = [
        Operation(0, 0, Call("cas", None, (1, 2, 3)), Outcome.FAIL, 0, 1),
        Operation(1, 0, Call("read"), Outcome.OK, 2, 3, 5),
        Operation(2, 0, Call("read"), Outcome.OK, 4, 5, 6),
    ]
    result = check(History(operations), "cas-register:initial=any")
    assert [it.culprit for it in result.anomalies] == [2]


def test_an_unanswered_cas_counts_although_the_first_of_its_form_changes_nothing():
    operations = [
        Operation(0, 0, Call("write", None, 1), Outcome.OK, 0, 1),
        Operation(1, 1, Call("cas", None, (1, 1)), Outcome.INFO, 2, None),
        Operation(2, 2, Call("cas", None, (1, 2)), Outcome.INFO, 3, None),
        Operation(3, 0, Call("read"), Outcome.OK, 4, 5, 2),
    ]
    assert check(History(as_columns(operations)), "cas-register").verdict is Verdict.VALID


def test_a_list_from_a_file_may_be_changed_before_it_is_checked():
    write = Operation(0, 0, Call("write", None, 1), Outcome.OK, 0, 1)
    operations = selections.of_file(without_objects([write]).rows, list)
    assert isinstance(operations, list)
    operations.append(Operation(1, 0, Call("read"), Outcome.OK, 2, 3, 2))
    assert check(History(operations), "register").verdict is Verdict.INVALID


def test_a_read_of_the_initial_value_is_not_blamed_after_it_was_written_again():
    calls = [("read", 0), ("write", 2), ("write", 3), ("read", 2), ("write", 0), ("read", 0)]
    operations = [
        Operation(at, 0, Call(f, None, it), Outcome.OK, 2 * at, 2 * at + 1)
        if f == "write"
        else Operation(at, 0, Call(f), Outcome.OK, 2 * at, 2 * at + 1, it)
        for at, (f, it) in enumerate(calls)
    ]
    assert [it.culprit for it in check(History(operations), "register:initial=0").anomalies] == [3]


@pytest.mark.slow
@pytest.mark.parametrize("count", [300, 30_000])
def test_equal_lists_are_one_value_however_far_apart(count):
    rng = random.Random(count)
    pairs = [(rng.randrange(9), rng.choice([9, it, 7 * it, it << 20])) for it in range(count)]
    values: list[Value] = [*pairs, *pairwise(pairs)]
    values += rng.sample(values, len(values))
    operations = [Operation(n, 0, Call("read"), Outcome.OK, n, n, v) for n, v in enumerate(values)]
    compact = without_objects(operations)
    assert selections.counts(compact, "result") == Counter(values)
    wanted = [*values[::50], (10, 9), (10, count // 2)]
    assert selections.having(compact, "result", wanted) == selections.having(
        operations, "result", wanted
    )
    made = selections.as_objects(compact)
    assert made == operations
    assert len({id(it.result) for it in made}) == len({*values})
