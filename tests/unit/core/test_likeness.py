"""Tests the comparison of violations, and that shrinking, replays and bisection agree with it."""

from __future__ import annotations

from dataclasses import replace
from itertools import product

import pytest

from harness.core import findings
from harness.core.results import causes
from harness.core.results.harms import Harm
from harness.core.results.likeness import Likeness, is_milder, likeness
from harness.core.results.sightings import Sighting
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly, Verdict
from harness.debug.wanted import Wanted, wanted_of
from tests.unit.reports import records

LOSS, STALE = Sighting(findings.LOST_WRITE), Sighting(findings.STALE_READ)


@pytest.mark.parametrize(
    ("known", "new", "expected"),
    [
        (LOSS, LOSS, Likeness.SAME_KIND),
        (LOSS, Sighting(findings.LOST_ELEMENT), Likeness.SAME_FAMILY),
        (LOSS, STALE, Likeness.FOLLOWS),
        (STALE, LOSS, Likeness.OTHER),
        (replace(STALE, cause=causes.UNREPLICATED), LOSS, Likeness.FOLLOWS),
        (replace(LOSS, cause=causes.NOT_ON_DISK), LOSS, Likeness.SAME_KIND),
        (replace(LOSS, cause="one"), replace(LOSS, cause="other"), Likeness.OTHER),
        (Sighting("G2-item"), Sighting(findings.SERVER_CRASHED), Likeness.OTHER),
        (
            Sighting("server crashed", words="bad sum"),
            Sighting("server crashed", words="no key"),
            Likeness.OTHER,
        ),
        (Sighting("sold twice"), Sighting("sold twice"), Likeness.SAME_KIND),
        (Sighting("sold twice"), Sighting("never shipped"), Likeness.OTHER),
    ],
)
def test_likeness(known: Sighting, new: Sighting, expected: Likeness) -> None:
    assert likeness(known, new) is expected


def test_a_crash_follows_from_a_loss_only_in_the_same_run() -> None:
    crash = Sighting(findings.SERVER_CRASHED)
    assert likeness(LOSS, crash) is Likeness.OTHER
    assert likeness(LOSS, crash, in_one_run=True) is Likeness.FOLLOWS


def test_no_cause_makes_a_worse_harm_or_an_outage_milder() -> None:
    for known, new in product(findings.BUILT_IN, repeat=2):
        if is_milder(Sighting(known, causes.NOT_ON_DISK), Sighting(new, causes.NOT_ON_DISK)):
            assert Harm.of(known).rank <= Harm.of(new).rank < Harm.NO_SERVICE.rank


def failed(kind: str, check: str = "linearizable", runtime: str = "netns") -> RunRecord:
    result = records.result(check, Verdict.INVALID, "wrong", Anomaly(kind, "", at_ns=5))
    plan = replace(records.PLAN, runtime=runtime, simulated=runtime == "sim")
    return replace(records.valid(), plan=plan, results=(result,))


@pytest.mark.parametrize(
    ("kind", "is_same"), [(findings.NEGATIVE_BALANCE, False), (findings.CONTRADICTORY_READS, True)]
)
def test_what_repeats_a_stale_read_in_a_replay(kind: str, *, is_same: bool) -> None:
    assert wanted_of(failed(findings.STALE_READ)).is_in(failed(kind)) is is_same


@pytest.mark.parametrize(("runtime", "found_ns"), [("netns", 5), ("sim", None), ("vm", None)])
def test_a_lost_element_repeats_a_lost_write_unless_runs_are_exact(runtime, found_ns) -> None:
    wanted = Wanted("linearizable", findings.LOST_WRITE)
    assert wanted.found_ns(failed(findings.LOST_ELEMENT, "set", runtime)) == found_ns
    assert wanted.found_ns(failed(findings.LOST_WRITE, runtime=runtime)) == 5
    assert wanted.found_ns(failed(findings.STALE_READ, runtime=runtime)) is None


@pytest.mark.parametrize(("check", "found_ns"), [(None, 5), ("linearizable", None)])
def test_no_other_check_stands_for_one_that_the_user_has_named(check, found_ns) -> None:
    wanted = wanted_of(failed(findings.LOST_WRITE), check)
    assert wanted.found_ns(failed(findings.LOST_ELEMENT, "set", "netns")) == found_ns
    assert wanted.found_ns(failed(findings.LOST_WRITE, runtime="netns")) == 5
