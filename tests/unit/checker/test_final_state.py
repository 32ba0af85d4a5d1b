"""Tests that lost data violates the weaker levels, and that a node that is behind does not."""

from __future__ import annotations

import pytest

from harness.checker.checks.registry import CHECKERS
from harness.core import findings
from harness.core.operations import FIRST_FINAL, Call, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.units import SECOND
from harness.core.verdict import LEVELS, Verdict

NODES = ("n1", "n2", "n3")
REFUSED = object()

pytestmark = pytest.mark.parametrize("level", [*LEVELS][1:])


def change(f, value, key="x", node=None, outcome=Outcome.OK):
    return 0, Call(f, key, value), outcome, None, node


def read(process, value, key="x", node=None):
    outcome, result = (Outcome.FAIL, None) if value is REFUSED else (Outcome.OK, value)
    return process, Call("read", key), outcome, result, node


def final(*values, key="x"):
    """Final reads at the first nodes."""
    return [read(FIRST_FINAL + at, value, key, NODES[at]) for at, value in enumerate(values)]


def judged(level, steps, model="register", nodes=(), apart=2 * SECOND, last_reads=None):
    """Checks operations that began ``apart`` from each other. None is a pause."""
    operations = [
        Operation(at, process, call, outcome, apart * at, end, result, node=node)
        for at, step in enumerate(steps)
        for process, call, outcome, result, node in ([step] if step else [])
        for end in [None if outcome is Outcome.INFO else apart * at + apart // 2]
    ]
    evidence = Evidence(History(operations), nodes, model, last_reads=last_reads)
    return CHECKERS[level].check(evidence, Limits())


@pytest.mark.parametrize(
    ("reads", "verdict"),
    [
        (final(1, 1, 1), Verdict.INVALID),
        (final(1, 2, 1), Verdict.VALID),
        (final(REFUSED, 1, REFUSED), Verdict.INVALID),
        (final(REFUSED, 2, REFUSED), Verdict.VALID),
        (final(1) + final(None, REFUSED, REFUSED, key="y"), Verdict.INVALID),
        (final(1) + final(None, None, REFUSED, key="y"), Verdict.UNKNOWN),
        (final(1), Verdict.UNKNOWN),
        (final(2), Verdict.VALID),
    ],
)
def test_a_write_is_lost_if_no_node_returns_it(level, reads, verdict):
    writes = [change("write", value, node="n1") for value in (1, 2)]
    assert judged(level, writes + reads, nodes=NODES).verdict is verdict


def test_a_dirty_read_is_found_although_followers_refuse(level):
    steps = [change("write", 1, outcome=Outcome.INFO), read(1, 1, node="n2")]
    found = judged(level, steps + final(None, REFUSED, REFUSED), nodes=NODES)
    assert found.anomalies[0].kind == findings.DIRTY_READ


@pytest.mark.parametrize(
    ("model", "changes", "old", "new"),
    [
        ("register:initial=0", [("write", 1)], 0, 1),
        ("cas-register:failed_cas=observed", [("write", 1), ("cas", (1, 2))], 1, 2),
        ("kv", [("put", "a"), ("append", "b")], "a", "ab"),
        ("kv-append", [("append", "a"), ("append", "b")], "a", "ab"),
        ("number", [("write", 8), ("add", 1)], 8, 9),
        ("counter:initial=5", [("add", 1), ("add", 1)], 6, 7),
        ("counter", [("add", -1), ("add", 3)], -1, 2),
        ("set:initial=[9]", [("add", 1)], (9,), (1, 9)),
    ],
)
def test_losses_are_found_with_every_model(level, model, changes, old, new):
    steps = [*(change(*it) for it in changes), read(1, old)]
    found = judged(level, [*steps, read(2, old)], model, last_reads="final")
    assert found.anomalies[0].kind in findings.VIOLATES_EVERY_LEVEL
    assert judged(level, [*steps, read(2, new)], model).verdict is Verdict.VALID


WRITTEN = [change("write", 1, key) for key in "abc"]
READ_BACK = [read(1, 1, "a"), read(1, None, "b"), read(1, 1, "c")]
ADDED = [change("add", 1), change("add", 2)]
AT_N1 = [change("write", value, node="n1") for value in (1, 2)]


def verdicts(level, steps, model="register", apart=2 * SECOND):
    """The verdicts without an answer, for final last reads, and for ordinary ones."""
    answers = (None, "final", "ordinary")
    return [judged(level, steps, model, apart=apart, last_reads=it).verdict for it in answers]


ASKS = [Verdict.UNKNOWN, Verdict.INVALID, Verdict.VALID]
PASSES = [Verdict.VALID] * 3
LOST = [Verdict.INVALID] * 3
OTHERS_ADD = (3, *change("add", 2)[1:])


@pytest.mark.parametrize(
    ("model", "steps", "expected"),
    [
        ("register", [change("write", 1), read(1, None)], ASKS),
        ("register", [change("write", 1), read(1, None), read(1, 1)], PASSES),
        ("register", [change("write", 1), read(1, None), change("write", 2)], PASSES),
        ("register", [change("write", 1), read(1, None), change("write", 2, "y")], ASKS),
        ("register", [change("write", 1), read(0, 1), read(1, None), read(2, None)], ASKS),
        ("register", WRITTEN + READ_BACK, ASKS),
        ("register", WRITTEN + READ_BACK[1:], ASKS),
        ("register", [read(1, None, "a"), *WRITTEN, *READ_BACK], ASKS),
        ("register", [*AT_N1, read(1, 1, node="n1"), read(2, 1, node="n2")], ASKS),
        ("register", [*AT_N1, read(1, 2, node="n1"), read(2, 1, node="n2")], PASSES),
        ("register", [*AT_N1, read(1, 2, node="n2"), read(2, 1, node="n2")], ASKS),
        ("counter", [*ADDED, read(1, 1)], ASKS),
        ("set", [*ADDED, read(1, (1,))], ASKS),
        ("set", [ADDED[0], OTHERS_ADD, read(1, (2,))], LOST),
    ],
)
def test_the_last_reads_of_recorded_histories(level, model, steps, expected):
    assert verdicts(level, steps, model) == expected


def test_the_question_names_the_key_and_both_answers(level):
    reason = judged(level, WRITTEN + READ_BACK).reason
    assert "reads of b" in reason
    assert "--last-reads final" in reason
    assert "--last-reads ordinary" in reason


def test_a_pause_does_not_make_reads_final(level):
    steps = [change("write", 1), read(0, 1), *[None] * 100, read(1, None), read(2, None)]
    assert verdicts(level, steps) == ASKS


@pytest.mark.parametrize(
    ("model", "f", "old"), [("register", "write", 1), ("set", "add", (1,)), ("counter", "add", 1)]
)
def test_marked_reads_need_no_answer(level, model, f, old):
    steps = [change(f, 1), change(f, 2), read(FIRST_FINAL, old), read(FIRST_FINAL + 1, old)]
    assert verdicts(level, steps, model, apart=SECOND // 500) == LOST


@pytest.mark.parametrize(("node", "apart"), [("n1", SECOND // 500), ("n2", 2 * SECOND)])
def test_an_overtaken_element_may_be_on_its_way_or_at_another_node(level, node, apart):
    steps = [change("add", 1, node="n1"), OTHERS_ADD, read(1, (2,), node=node)]
    keeps_order_of_writes = level == "ordered-sequential"
    assert verdicts(level, steps, "set", apart) == (LOST if keeps_order_of_writes else ASKS)


def test_a_recent_write_does_not_hide_an_old_loss(level):
    steps = [ADDED[0], OTHERS_ADD, *[None] * 20, change("add", 3), read(1, (2,))]
    assert verdicts(level, steps, "set", apart=SECOND // 10) == LOST
