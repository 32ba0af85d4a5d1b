"""Tests the promise of quorum stores."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest

from harness.checker.checks.registry import CHECKERS, checks_for_promise
from harness.checker.explain.headline import NO_LOSS, headline
from harness.core import findings
from harness.core.errors import UsageError
from harness.core.operations import FIRST_FINAL, History
from harness.core.protocols import Evidence, Limits
from harness.core.values import freeze
from harness.core.verdict import CRASHES, READ_AFTER_WRITE, Anomaly, CheckResult, Verdict
from harness.runs.judge.quorums import quorum_remarks, with_unread_nodes
from tests.oracles.quorum_oracle import RESULTS, possible_results
from tests.unit.checker.make import FAIL, INFO, OK, history, judged, kinds, operation, record
from tests.unit.runs.home_made import as_json, call, check


def random_history(rng, kind):
    """Operations with ties and repeated values, and whether the oracle allows them."""
    values = {"register": (None, 1, 2, 3), "set": (1, 2, 3, 4), "counter": (1, 1, 1, -1)}[kind]
    f, changes, reads, is_legal = "write" if kind == "register" else "add", [], [], True
    for index in range(rng.randint(1, 4)):
        start, outcome = rng.randint(1, 9), rng.choice((OK, OK, OK, INFO, FAIL))
        end = None if outcome is INFO else start + rng.randint(0, 3)
        changes.append(operation(f, rng.choice(values), start, end, outcome, index=index))
    for index in range(4, rng.randint(5, 8)):
        start = rng.randint(1, 15)
        read = operation("read", None, start, start + rng.randint(0, 3), index=index)
        if start > 13:
            read = replace(read, process=FIRST_FINAL + index, node=rng.choice("ab"))
        legal = possible_results(kind, changes, read)
        result = rng.choice(sorted(legal, key=str))
        if rng.random() < 0.3:
            result = RESULTS[kind](rng.sample(values, rng.randint(0, 3)))
        reads.append(replace(read, result=result))
        is_legal &= result in legal
    return sorted(changes + reads, key=lambda op: op.start), is_legal


@pytest.mark.parametrize("kind", RESULTS)
@pytest.mark.parametrize("count", [300, pytest.param(30_000, marks=pytest.mark.soak)])
def test_the_check_agrees_with_an_exhaustive_search(kind, count):
    rng, violations = random.Random(count), 0
    for _ in range(count):
        operations, is_legal = random_history(rng, kind)
        result = CHECKERS[READ_AFTER_WRITE].check(Evidence(History(operations)), Limits())
        assert (result.verdict is not Verdict.INVALID) is is_legal, operations
        violations += not is_legal
    assert 0.2 < violations / count < 0.8


@pytest.mark.parametrize(
    ("value", "kind"),
    [
        (None, findings.STALE_READ),
        (1, findings.STALE_READ),
        (3, findings.READ_FAILED_WRITE),
        (4, findings.READ_FROM_THE_FUTURE),
        (5, findings.READ_UNWRITTEN),
    ],
)
def test_the_kinds_of_wrong_reads(value, kind):
    writes = [
        operation("write", n, 10 * n, 10 * n + 1, FAIL if n == 3 else OK) for n in (1, 2, 3, 4)
    ]
    assert kinds(judged(READ_AFTER_WRITE, *writes, operation("read", value, 35, 36))) == {kind}


@pytest.mark.parametrize(("f", "old", "new"), [("put", 1, 2), ("add", [1], [1, 2]), ("add", 1, 3)])
def test_only_an_unanswered_write_may_come_and_go(tmp_path, f, old, new):
    def exit_code(outcome, *options):
        events = call(0, f, 1) + call(2, "get", result=old) + call(1, f, 2, type=outcome)
        events += call(2, "get", result=new) + call(2, "get", result=old)
        return check(tmp_path, as_json(events), *options)["exit_code"]

    promise = "--promise", READ_AFTER_WRITE
    assert [exit_code("info"), exit_code("info", *promise), exit_code("ok", *promise)] == [1, 0, 1]


@pytest.mark.parametrize(
    ("model", "f", "old", "new"),
    [("register", "write", 7, 1), ("set", "add", [7], [1, 7]), ("counter", "add", 7, 8)],
)
def test_earlier_data_is_no_violation_unless_the_model_says_so(tmp_path, model, f, old, new):
    text = as_json(call(0, "read", result=old) + call(0, f, 1) + call(0, "read", result=new))
    choices = (), ("--model", model), ("--model", f"{model}:initial=any")
    found = (check(tmp_path, text, "--promise", READ_AFTER_WRITE, *more) for more in choices)
    assert [answer["exit_code"] for answer in found] == [2, 1, 0]


def test_the_promise_replaces_only_the_checks_that_it_covers():
    for name in ("linearizable", "set", "counter"):
        assert checks_for_promise(READ_AFTER_WRITE, [name]) == (READ_AFTER_WRITE,)
    with pytest.raises(UsageError):
        checks_for_promise(READ_AFTER_WRITE, ["queue", "linearizable"])


@pytest.mark.parametrize(("end", "outcome"), [(None, INFO), (4, OK)])
def test_a_verdict_names_the_promise_only_if_it_holds(end, outcome):
    operations = [operation("add", 1, 1, 2), operation("add", 2, 3, end, outcome)]
    for start, result in ((5, (1, 2)), (7, (1,)), (9, (1, 2))):
        operations.append(operation("read", result, start, start + 1))
    run = record(history(*operations).operations)
    run = replace(run, plan=replace(run.plan, spec=replace(run.plan.spec, client="client.py")))
    words = " ".join(quorum_remarks(run, [judged("set", *operations)]))
    assert (READ_AFTER_WRITE in words) is (outcome is INFO)


def test_a_node_that_does_not_start_may_have_lost_data():
    lost = judged("set", operation("add", 1, 1, 2), operation("read", (), 3, 4))
    anomaly = Anomaly(findings.DOES_NOT_START_AGAIN, "", nodes=("n3",))
    dead = CheckResult("liveness", Verdict.INVALID, "", (anomaly,))
    assert not [*quorum_remarks(record(()), [lost])]
    assert "n3" in " ".join(quorum_remarks(record(()), [lost, dead]))


@pytest.mark.parametrize(
    ("recovery", "nodes", "is_for_good"),
    [
        (Verdict.INVALID, ("n1", "n2"), False),
        (Verdict.UNKNOWN, ("n1", "n2"), False),
        (Verdict.INVALID, ("n1", "n2", "n3"), True),
        (Verdict.VALID, ("n1",), True),
    ],
)
def test_data_is_not_gone_for_good_beside_a_node_that_is_not_back(recovery, nodes, is_for_good):
    reads = (
        replace(operation("read", (), 3, 4, index=number), process=FIRST_FINAL + number, node=node)
        for number, node in enumerate(nodes, 1)
    )
    run = record([operation("add", 1, 1, 2), *reads])
    lost = CHECKERS["set"].check(Evidence(run.history), Limits())
    liveness = CheckResult("liveness", recovery, "")
    result = with_unread_nodes(lost, run, [liveness])
    assert kinds(result) == {findings.LOST_ELEMENT}
    assert ("for good" in f"{result.reason} {result.anomalies[0].sentence}") is is_for_good
    assert ("files of n3" in " ".join(quorum_remarks(run, [result, liveness]))) is not is_for_good


@pytest.mark.parametrize(
    ("dead", "kind"), [(("n2", "n3"), findings.STALE_READ), (("n3",), findings.LOST_ELEMENT)]
)
def test_the_old_data_of_a_minority_proves_no_loss(dead, kind):
    """A follower that runs may leave all reads to its leader."""
    read = replace(operation("read", (), 3, 4), process=FIRST_FINAL, node="n1")
    run = record([operation("add", 1, 1, 2), read])
    exits = freeze([{"node": node, "at_ns": 2} for node in dead])
    of_engine = [
        CheckResult("liveness", Verdict.INVALID, ""),
        CheckResult(CRASHES, Verdict.VALID, "", figures={"exits": exits}),
    ]
    lost = CHECKERS["set"].check(Evidence(run.history), Limits())
    result = with_unread_nodes(lost, run, of_engine)
    assert kinds(result) == {kind}
    words = headline("x", [result], run.history, tried_loss=True)
    assert ("lost" in words + result.reason) is (kind == findings.LOST_ELEMENT)
    assert NO_LOSS not in words
    assert "n3" in " ".join(quorum_remarks(run, [result, *of_engine]))
