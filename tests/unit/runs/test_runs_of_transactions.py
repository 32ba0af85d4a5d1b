"""Tests adequacy, the live check, revisions and swarm testing with transactions."""

from __future__ import annotations

from dataclasses import replace

import pytest

from harness.checker.checks.revisions import RevisionCheck
from harness.checker.live_transactions import LiveTransactions
from harness.checker.transactions import analysis
from harness.core.operations import Call, Complete, Completion, Invoke, Outcome
from harness.core.plan import RunSpec
from harness.core.protocols import Evidence, Limits
from harness.core.verdict import Verdict
from harness.runs.judge.adequacy import adequacy
from harness.runs.plan.system import System
from harness.series.choice.swarm import swarm
from harness.series.seeded_bugs import MIXES, cells
from tests.unit.checker.make import FAIL, history, record
from tests.unit.runs.transactions import txn

IDLE = [txn(("r", 99, None))] * 89
MORE = [txn(("append", 0, it)) for it in range(2, 92)]
WRITES = [txn(("append", key, 1)) for key in range(10)]
SEEN, BLIND = txn(("r", 1, (1,))), txn(("r", 1, None))
OWN = txn(("append", 20, 1), ("r", 20, (1,)), ("insert", 21, 2), ("rp", ("=", 2), ((21, 2),)))
FINAL = txn(("r", 1, (1,)), final=True)
ABORTED = txn(("append", 1, 2), outcome=FAIL, error="40001")


@pytest.mark.parametrize(
    ("operations", "reason"),
    [
        ([*WRITES, *IDLE, SEEN, *[ABORTED] * 150], None),
        (
            [*WRITES, *IDLE[1:], SEEN, FINAL, ABORTED],
            "only 99 transactions of the load committed, fewer than 100",
        ),
        ([*WRITES, *IDLE, txn(("rp", ("=", 2), ((21, 2),)))], None),
        ([*WRITES, *MORE, FINAL], None),
        ([*WRITES[:9], SEEN], "only 9 writes succeeded, fewer than 10"),
        ([SEEN] * 20, "nothing was written, only read"),
        (
            [*WRITES, SEEN, *[ABORTED] * 200],
            "only 10 of 210 transactions that write committed (200 × 40001)",
        ),
        ([*WRITES, BLIND, OWN, FINAL], "no read of the load saw a write of another transaction"),
        (
            [
                *WRITES,
                *MORE,
                FINAL,
                txn(*(("r", it, None) for it in (1, 2, 99)), outcome=FAIL, final=True),
            ],
            "1 of 2 keys could not be read at the end",
        ),
    ],
)
def test_whether_transactions_tested_enough(operations, reason):
    assert adequacy(record(operations, nemeses=())).reasons == ((reason,) if reason else ())


def call(index, *steps):
    return Invoke(index, index, None, index, Call("txn", None, steps))


def answer(index, of, *steps, outcome=Outcome.OK):
    return Complete(index, of, index, Completion(outcome, steps or None))


def test_a_read_of_an_open_transaction_is_a_violation_only_after_its_abort():
    live = LiveTransactions("list-append", "read-committed", Limits())
    for event in (call(0, ("append", 1, 1)), call(1, ("r", 1, None)), answer(2, 1, ("r", 1, (1,)))):
        live.feed(event)
    assert (live.check().verdict, live.check().checked) == (Verdict.VALID, 1)
    live.feed(answer(3, 0, outcome=Outcome.FAIL))
    assert (live.check().verdict, live.check().violation) == (Verdict.INVALID, 0)


def test_the_live_check_analyses_each_transaction_about_three_times(monkeypatch):
    sizes = []

    def analyse(history, *_):
        sizes.append(len(history))
        return analysis.Analysis("list-append", {})

    monkeypatch.setattr(analysis, "analyse", analyse)
    live = LiveTransactions("list-append", "serializable", Limits())
    for index in range(0, 4000, 2):
        live.feed(call(index, ("r", 1, None)))
        live.feed(answer(index + 1, index, ("r", 1, None)))
        live.check()
    assert sum(sizes) <= 3 * 2000 and sizes[-1] >= 2000 / 1.5


def test_the_live_check_gives_up_on_a_history_that_cannot_be_checked():
    live = LiveTransactions("list-append", "serializable", Limits())
    for event in (call(0, ("append", 1, 1)), call(1, ("append", 1, 1)), answer(2, 1)):
        live.feed(event)
    assert live.check().verdict is Verdict.UNKNOWN and "written twice" in str(live.check().limit)


@pytest.mark.parametrize(
    ("step", "verdict"), [(("append", 2, 1), Verdict.INVALID), (("r", 2, None), Verdict.VALID)]
)
def test_a_later_commit_needs_a_higher_revision(step, verdict):
    both = history(txn(("append", 1, 1), position=5), txn(step, start=5, position=4))
    assert RevisionCheck().check(Evidence(both), Limits()).verdict is verdict


def test_swarm_keeps_the_workload_and_the_options_that_were_given():
    system = System(RunSpec(workload="rw-register", txn_keys=3, given=("txn_keys",)))
    specs = [swarm(replace(system.spec, seed=it), system) for it in range(20)]
    assert {(it.workload, it.txn_keys) for it in specs} == {("rw-register", 3)}
    assert {it.txn_length for it in specs} == {2, 4, 8}


def test_the_mix_of_transactions_uses_each_workload():
    (control,) = cells(RunSpec(runtime="sim"), [], [("", MIXES["transactions"])], [], 3)
    workloads = {it.workload for it in control.specs}
    assert workloads == {"list-append", "rw-register", "closed-predicate"}
