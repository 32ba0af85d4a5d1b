"""Tests the promise ``eventual``, and what other verdicts say about replicas that differ."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core import findings
from harness.core.operations import FIRST_FINAL
from harness.core.units import SECOND
from harness.core.verdict import Verdict
from harness.runs.judge.remarks import remarks
from tests.cli.commands import harness
from tests.unit.checker.make import judged, kinds, operation, record


def at(node, f, value, second):
    return replace(operation(f, value, second * SECOND, second * SECOND + 1, key="k"), node=node)


def ends(one, other, second=30):
    return at("a", "read", one, second), at("b", "read", other, second)


CONFLICT = at("a", "write", 1, 1), at("b", "write", 2, 3)
ADDED = at("a", "add", 1, 1), at("b", "add", 2, 2)


@pytest.mark.parametrize(
    ("operations", "found"),
    [
        ((*CONFLICT, *ends(1, 2)), {findings.DIVERGED}),
        ((*CONFLICT, *ends(1, 2, 20), *ends(2, 2)), set()),
        ((*CONFLICT, *ends(1, 1)), set()),
        ((*CONFLICT, at("b", "read", 1, 2), *ends(1, 1)), {findings.LOST_WRITE}),
        ((*CONFLICT, at("a", "write", 3, 2), *ends(1, 1)), {findings.LOST_WRITE}),
        ((*CONFLICT, *ends(None, None)), {findings.LOST_WRITE}),
        ((*CONFLICT, at("a", "read", 7, 4), *ends(2, 2)), {findings.READ_UNWRITTEN}),
        ((*ADDED, at("a", "read", (), 3), *ends((1, 2), (2, 1))), set()),
        ((*ADDED, *ends((1,), (1, 2))), {findings.DIVERGED}),
        ((*ADDED, *ends((2,), (2,))), {findings.LOST_ELEMENT}),
        ((*ADDED, *ends(3, 3)), set()),
        ((*ADDED, *ends(2, 2)), {findings.LOST_ADDITION}),
    ],
)
def test_verdicts(operations, found):
    result = judged("eventual", *operations)
    assert kinds(result) == found
    assert result.verdict is (Verdict.INVALID if found else Verdict.VALID)


@pytest.mark.parametrize("reads", [ends(1, 2, 5), ends(None, None, 5), ends(2, 2)[:1]])
def test_early_or_single_reads_decide_nothing(reads):
    assert judged("eventual", *CONFLICT, *reads).verdict is Verdict.UNKNOWN


@given(st.lists(st.tuples(*map(st.sampled_from, ("ab", ("write", "read", "pull"))))), st.booleans())
def test_a_register_with_logical_clocks_passes_exactly_if_its_replicas_agree(steps, merges):
    held: dict[str, tuple[int, str, int | None]] = dict.fromkeys("ab", (0, "", None))
    operations = []
    for second, (node, step) in enumerate([("a", "write"), *steps]):
        if step == "pull":
            held[node] = max(held.values())
            continue
        if step == "write":
            held[node] = held[node][0] + 1, node, second
        operations.append(at(node, step, held[node][2], second))
    one, other = (max(held.values())[2] if merges else it[2] for it in held.values())
    result = judged("eventual", *operations, *ends(one, other, len(steps) + 20))
    assert result.verdict is (Verdict.VALID if one == other else Verdict.INVALID)


def without_rate(run):
    """A few calls would otherwise get a remark about the load."""
    return replace(run, plan=replace(run.plan, spec=replace(run.plan.spec, rate=0)))


def test_every_run_mentions_replicas_that_differ():
    final = [replace(it, process=FIRST_FINAL) for it in ends(1, 2)]
    (remark,) = remarks(without_rate(record([*CONFLICT, *final])), ())
    assert "2 at b and 1 at a" in remark
    again = [replace(it, process=FIRST_FINAL) for it in ends(2, 2, 31)]
    assert not remarks(without_rate(record([*CONFLICT, *final, *again])), ())


@pytest.mark.parametrize(("promise", "code"), [("eventual", 1), ("monotonic-writes", 0)])
def test_recorded_histories(tmp_path, promise, code):
    rows = (
        {"type": kind, "f": it.call.f, "value": it.result or it.call.value, "time": time}
        | {"process": process, "node": it.node}
        for process, it in enumerate((*CONFLICT, at("a", "read", 1, 30), at("b", "read", 2, 31)))
        for kind, time in (("invoke", it.start), ("ok", it.start + 1_234_567))
    )
    (tmp_path / "h.jsonl").write_text("\n".join(map(json.dumps, rows)))
    done = harness("check", "h.jsonl", "--promise", promise, cwd=tmp_path)
    assert done.returncode == code, done.stdout + done.stderr
    assert "replicas differ" in " ".join(done.stdout.split())
