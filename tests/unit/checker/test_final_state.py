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


def judged(level, steps, model="register", nodes=(), apart=2 * SECOND):
    """Checks operations that began ``apart`` from each other. None is a pause."""
    operations = [
        Operation(at, process, call, outcome, apart * at, end, result, node=node)
        for at, step in enumerate(steps)
        for process, call, outcome, result, node in ([step] if step else [])
        for end in [None if outcome is Outcome.INFO else apart * at + apart // 2]
    ]
    return CHECKERS[level].check(Evidence(History(operations), nodes, model), Limits())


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
    found = judged(level, [*steps, read(2, old)], model)
    assert found.anomalies[0].kind in findings.VIOLATES_EVERY_LEVEL
    assert judged(level, [*steps, read(2, new)], model).verdict is Verdict.VALID


WRITTEN = [change("write", 1, key) for key in "abc"]
READ_BACK = [read(1, 1, "a"), read(1, None, "b"), read(1, 1, "c")]
ADDED = [change("add", 1), change("add", 2)]
AT_N1 = [change("write", value, node="n1") for value in (1, 2)]


@pytest.mark.parametrize(
    ("model", "steps", "verdict"),
    [
        ("register", [change("write", 1), read(1, None)], Verdict.VALID),
        ("register", WRITTEN + READ_BACK, Verdict.INVALID),
        ("register", WRITTEN + READ_BACK[1:], Verdict.VALID),
        ("register", [read(1, None, "a"), *WRITTEN, *READ_BACK], Verdict.UNKNOWN),
        ("set", [*ADDED, read(1, (1,))], Verdict.INVALID),
        ("set", [read(1, ()), *ADDED, read(1, (1,))], Verdict.UNKNOWN),
        ("register", [*AT_N1, read(1, 1, node="n1"), read(2, 1, node="n2")], Verdict.INVALID),
        ("register", [*AT_N1, read(1, 1, node="n2"), read(2, 1, node="n2")], Verdict.UNKNOWN),
    ],
)
def test_the_final_reads_of_recorded_histories(level, model, steps, verdict):
    assert judged(level, steps, model).verdict is verdict


@pytest.mark.parametrize("keys", [3, 4, 100])
def test_the_number_of_keys_that_are_read_back_does_not_matter(level, keys):
    writes = [change("write", 1, key) for key in range(keys)]
    reads = [read(1, 1 if key else None, key) for key in range(keys)]
    assert judged(level, writes + reads).verdict is Verdict.INVALID
    assert judged(level, writes + reads[:-1]).verdict is Verdict.VALID


def test_a_history_may_end_while_nodes_are_as_far_behind_as_before(level):
    before = [change("write", 1), *[read(1, None)] * 3, read(1, 1), change("write", 2)]
    assert judged(level, [*before, read(1, 1), read(2, 1)]).verdict is Verdict.UNKNOWN
    assert judged(level, [*before, *[read(1, 1), read(2, 1)] * 2]).verdict is Verdict.INVALID


def test_only_the_reads_after_a_long_pause_are_final(level):
    before, after = [change("write", 1), read(0, 1)], [read(1, None), read(2, None)]
    assert judged(level, before + after).verdict is Verdict.VALID
    assert judged(level, [*before, *[None] * 100, *after]).verdict is Verdict.INVALID


def test_the_end_of_a_load_proves_no_loss(level):
    load, last = [*[read(1, None)] * 10, change("write", 1)], [read(1, None), read(2, None)]
    assert judged(level, load + last, apart=SECOND // 10).verdict is Verdict.UNKNOWN
    assert (
        judged(level, [*load, *[None] * 20, *last], apart=SECOND // 10).verdict is Verdict.INVALID
    )


@pytest.mark.parametrize(
    ("model", "f", "old"), [("register", "write", 1), ("set", "add", (1,)), ("counter", "add", 1)]
)
def test_a_replica_that_is_milliseconds_behind_has_lost_nothing(level, model, f, old):
    steps = [change(f, 1), change(f, 2), read(1, old), read(2, old)]
    assert judged(level, steps, model, apart=SECOND // 500).verdict is Verdict.UNKNOWN
    assert judged(level, steps, model).verdict is Verdict.INVALID
    marked = [*steps[:2], read(FIRST_FINAL, old), read(FIRST_FINAL + 1, old)]
    assert judged(level, marked, model, apart=SECOND // 500).verdict is Verdict.INVALID


def test_a_recent_write_does_not_hide_an_old_loss(level):
    steps = [change("add", 1), *[None] * 20, change("add", 2), read(1, ()), read(2, ())]
    assert judged(level, steps, "set", apart=SECOND // 10).verdict is Verdict.INVALID
