"""What a verdict says about a slow recovery and a cluster that stays down."""

from __future__ import annotations

from dataclasses import replace

import pytest

from harness.checker.causes.likely import likely_cause
from harness.checker.service.excuses import Excuses
from harness.checker.service.outages import Outages
from harness.core import findings
from harness.core.effects import Effect, EffectSpan
from harness.core.units import SECOND
from harness.core.verdict import OUTAGES, REMARK, Anomaly, CheckResult, Verdict
from tests.unit.checker.make import FAIL, OK, fault, operation, record
from tests.unit.checker.service_evidence import evidence


def read(second, outcome=OK):
    return operation("read", None, second * SECOND, second * SECOND + 1, outcome)


def remark(reads, ready_s):
    """The load ends after 20 s, and had an outage of 15 s."""
    of_load = CheckResult(
        OUTAGES, Verdict.VALID, "", figures={"longest_ms": 15_000, REMARK: "15 s"}
    )
    outages = Outages(record(()).plan, (), Excuses.of(evidence()))
    result = outages.with_waits(of_load, [read(19), *reads], (20 * SECOND, ready_s * SECOND))
    return result.figures[REMARK]


@pytest.mark.parametrize(
    ("reads", "ready_s", "longest"),
    [
        ([read(46)], 46, "27 s"),
        ([read(21), *(read(second, FAIL) for second in range(22, 48)), read(48)], 20, "27 s"),
        ([read(25)], 25, "15 s"),
        ([read(46)], 20, "15 s"),  # The harness made no call meanwhile.
    ],
)
def test_the_longest_outage_may_end_after_the_load(reads, ready_s, longest):
    assert longest in remark(reads, ready_s)


@pytest.mark.parametrize("written_ns", [50, 250])
def test_a_failed_recovery_names_the_crash_that_no_write_has_followed(written_ns):
    down = EffectSpan(Effect.DOWN, ("n1", "n2"), (), 100, 200)
    lost = replace(EffectSpan(Effect.POWER_LOST, ("n1", "n2"), (), 100, 200), detail="meta/layout")
    crash = replace(fault("K1", kind="kill"), effects=(down, lost))
    run = record([operation("write", 1, written_ns, written_ns + 1)], [crash])
    run = replace(run, logs={"n2": "ERROR cannot decode layout\nINFO new layout\nERROR no quorum"})
    words = likely_cause(run, Anomaly(findings.NO_PROGRESS_AFTER_THE_HEAL, "", at_ns=900)).words
    for part in ("K1", "meta/layout", "n2 logged “ERROR cannot decode layout”"):
        assert (part in words) is (written_ns == 50)
