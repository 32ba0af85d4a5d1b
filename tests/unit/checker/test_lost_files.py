"""Tests which power loss a violation names."""

from __future__ import annotations

from dataclasses import replace

import pytest

from harness.core import findings
from harness.core.faults import Effect, EffectSpan
from harness.core.operations import Call, History
from harness.core.verdict import Anomaly, CheckResult, Verdict
from harness.reports.evidence import evidence_of
from harness.runs.judge.remarks import remarks
from tests.unit.reports.records import fault, ms, op, valid

LOSSES = [
    (10, "n1", "early.db"),
    (20, "n1", "next.db"),
    (30, "n1", "late.db"),
    (31, "n2", "two.db"),
    (35, "n1", ""),
    (50, "n1", "after.db"),
]


@pytest.mark.parametrize(
    ("about", "files"),
    [
        ({"operations": (0, 1)}, ["next.db", "two.db"]),
        ({"nodes": ("n1",)}, ["late.db"]),
        (None, []),
    ],
)
def test_the_nearest_power_loss_is_named(about, files):
    effects = tuple(
        EffectSpan(Effect.POWER_LOST, (node,), (), ms(at), ms(at + 1), lost)
        for at, node, lost in LOSSES
    )
    record = replace(
        valid(),
        history=History(
            [op(0, 0, Call("write", "k", 1), 15, 16), op(1, 0, Call("read", "k"), 39, 40)]
        ),
        faults=(replace(fault("W1", "power", 0, 1, ""), effects=effects),),
    )
    found = (Anomaly("lost element", "", at_ns=ms(40), **about),) if about else ()
    result = CheckResult("set", Verdict.INVALID if found else Verdict.VALID, "", found)
    text = " ".join(remarks(record, [result]))
    assert [lost for *_, lost in LOSSES if lost and lost in text] == files


@pytest.mark.parametrize("kind", [findings.DOES_NOT_START_AGAIN, "lost element"])
@pytest.mark.parametrize("node", ["n1", "n2"])
def test_a_server_that_misses_its_first_files_gets_a_hint(kind, node):
    kinds = Effect.POWER_LOST, Effect.FIRST_START_LOST
    effects = tuple(EffectSpan(it, ("n1",), detail="id") for it in kinds)
    record = replace(valid(), faults=(replace(fault("W1", "power", 0, 1, ""), effects=effects),))
    fits = (kind, node) == (findings.DOES_NOT_START_AGAIN, "n1")
    assert ("--settled" in evidence_of(record, Anomaly(kind, "", nodes=(node,))).option) == fits
