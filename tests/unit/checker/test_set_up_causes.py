"""The set-up is named only with both of its signs, and never for another defect."""

from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from harness.checker.causes.choice import Basis, Row, choose
from harness.checker.causes.leftover_data import leftover_data
from harness.checker.causes.likely import likely_cause
from harness.checker.causes.separate_nodes import separate_nodes
from harness.checker.checks.registry import CHECKERS
from harness.core import findings
from harness.core.cluster.set_up_signs import SetUpSigns
from harness.core.effects import DESTROYED_ANSWERS, Effect, EffectSpan
from harness.core.faults import FaultRecord, Proof
from harness.core.operations import FIRST_FINAL, Call, History, Operation, Outcome
from harness.core.plan import Plan, RunSpec
from harness.core.protocols import Evidence, Limits
from harness.core.results import causes
from harness.core.results.causes import Cause
from harness.core.results.outcome import RunOutcome
from harness.core.run import Ending, RunRecord
from harness.core.verdict import Anomaly

OTHER = Row(Basis.TIMES, lambda _record, _anomaly: Cause("other"))
APART = SetUpSigns(groups=(("n1",), ("n2",)))
ALONE = [("write", 1, "n1"), ("write", 2, "n2"), ("read", 1, "n1"), ("read", 2, "n2")] * 6


def call(number, f, value, node="n1", key="k"):
    is_read = f in ("read", "final")
    asked = Call("read", key) if is_read else Call(f, key, value)
    process, start = FIRST_FINAL if f == "final" else number, 10 * number
    result = value if is_read else None
    return Operation(number, process, asked, Outcome.OK, start, start + 5, result, node=node)


def run(rows, model="register", check="linearizable"):
    history = History([call(number, *row) for number, row in enumerate(rows)])
    result = CHECKERS[check].check(Evidence(history, model=model), Limits())
    plan, ending = Plan(RunSpec(), "netns", ("n1", "n2"), ()), Ending.of(RunOutcome.BROKEN, "x")
    return RunRecord(Path("run"), plan, "", history, (), (result,), ending, 1000, model=model)


def first(record):
    return record.results[0].anomalies[0]


@pytest.mark.parametrize(
    ("rows", "signs", "expected", "sentences"),
    [
        pytest.param(ALONE, APART, causes.SEPARATE_NODES, 1, id="both signs"),
        pytest.param(ALONE, SetUpSigns(), "other", 1, id="the servers talk"),
        pytest.param([*ALONE * 9, ("read", None)], APART, "other", 1, id="a later loss"),
        pytest.param([*ALONE, ("read", 2)], APART, "other", 0, id="the clients replicate"),
        pytest.param([*ALONE, ("read", 2)], SetUpSigns(), "other", 0, id="a lag"),
    ],
)
def test_separate_nodes(rows, signs, expected, sentences):
    record = run(rows)
    rules = Row(Basis.TESTED, partial(separate_nodes, signs=signs)), OTHER
    cause = choose(record, first(record), rules)
    assert (cause.id, len(cause.evidence)) == (expected, sentences)


def test_separate_nodes_explain_no_crash():
    crash = Anomaly(findings.SERVER_CRASHED, "n1 crashed.")
    assert separate_nodes(run(ALONE), crash, APART) is None


LEFT = [("write", 7), ("write", 8, "n1", "other"), ("final", 7), ("final", 8, "n1", "other")]


@pytest.mark.parametrize(
    ("rows", "files", "earlier", "is_named"),
    [
        pytest.param([("read", 7)], ["/old"], [], True, id="an old file"),
        pytest.param([("read", 7)], [], [LEFT], True, id="an earlier run"),
        pytest.param([("read", 7)], [], [], False, id="one sign"),
        pytest.param([("read", 9)], [], [LEFT], False, id="another value"),
        pytest.param([("read", 7)], [], [[("final", 7)]], False, id="invented in both runs"),
        pytest.param([("read", None), ("read", 7)], ["/old"], [LEFT], False, id="empty at first"),
        pytest.param([("read", 7), ("read", None, "n1", "other")], [], [LEFT], False, id="chance"),
    ],
)
def test_leftover_data(rows, files, earlier, is_named):
    record = run(rows)
    assert bool(leftover_data(record, first(record), files, map(run, earlier))) is is_named


@pytest.mark.parametrize(("start", "is_named"), [(5, True), (3, False)])
def test_a_counter_continues_at_its_old_sum(start, is_named):
    earlier = run([("increment", 5), ("final", 5)], None, "counter")
    record = run([("increment", 1), ("read", start + 1)], None, "counter")
    assert bool(leftover_data(record, first(record), [], [earlier])) is is_named


def test_leftover_data_explains_no_loss():
    record = run([("read", (7,)), ("add", 1), ("final", (7,))], "set", "set")
    anomalies = record.results[0].anomalies
    named = {one.kind: bool(leftover_data(record, one, ["/old"], [])) for one in anomalies}
    assert named == {findings.PHANTOM_ELEMENT: True, findings.LOST_ELEMENT: False}


@pytest.mark.parametrize(
    ("read", "destroyed", "is_named"),
    [
        pytest.param((1, 2, 2), 2, True, id="both signs"),
        pytest.param((1, 2, 2), 1, False, id="each lost answer made a call fail"),
        pytest.param((1, 1, 2), 2, False, id="before the fault"),
        pytest.param((1, 1, 2, 2), 2, False, id="also before the fault"),
    ],
)
def test_retries(read, destroyed, is_named):
    record = run([("append", 1), ("append", 2), ("read", read)], "append", "append")
    failed = replace(call(3, "append", 3), outcome=Outcome.INFO, end=None)
    fault = FaultRecord(
        id="A1",
        kind="own",
        asked_ns=8,
        began_ns=8,
        ended_ns=40,
        words="",
        resolved={},
        took_effect=Proof(True, ""),
        healed=Proof(True, "", {DESTROYED_ANSWERS: destroyed}),
        effects=(EffectSpan(Effect.ANSWERS_LOST, ("n1",), (), 8, 40),),
    )
    record = replace(record, faults=(fault,), history=History([*record.history.operations, failed]))
    found = {likely_cause(record, anomaly).id for anomaly in record.results[0].anomalies}
    assert (causes.APPLIED_TWICE in found) is is_named
