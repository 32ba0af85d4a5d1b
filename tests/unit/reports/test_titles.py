"""Tests that the title of a finding names its harm, and never a guess or a check."""

from __future__ import annotations

from dataclasses import replace

import pytest

from harness.core import findings
from harness.core.results import causes
from harness.core.results.causes import CauseTest
from harness.core.results.findings import Finding, Witness
from harness.core.results.harms import Harm
from harness.core.results.sightings import Sighting
from harness.core.results.titles import titled
from harness.suite_results.grouping import group
from tests.support.summaries import with_test


def defect(symptom: str, cause: str = "", *, is_tested: bool = False) -> Finding:
    seen = Sighting.from_symptom(symptom, cause)
    found = Finding(
        "a", "", Harm.of(seen.kind), seen.kind, (seen,), witness=Witness(check="linearizable")
    )
    return with_test(found, CauseTest() if is_tested else None)


@pytest.mark.parametrize(
    ("found", "title"),
    [
        (defect("lost write", "perhaps a kill during a catch-up"), "lost data"),
        (defect("stale read", causes.OLD_LEADER), "returned old data"),
        (defect("lost write", "a missing sync", is_tested=True), "lost data (a missing sync)"),
        (defect("does not start again: no id"), "a server does not start again (no id)"),
        (defect("broken invariant: no debts"), "broke its rules (no debts)"),
        (defect("G2-item"), "let transactions interfere (write skew)"),
        (defect("no service"), "stopped serving"),
        (defect("not sequential"), "gave contradictory answers"),
        (replace(defect("negative stock"), witness=Witness(check="shop")), "negative stock"),
        (
            replace(defect("audit"), witness=Witness("Two owners.", is_beside=True)),
            "Two owners",
        ),
        (replace(defect("does not start again"), harm=Harm.NEW_NODE), "a new node cannot start"),
    ],
)
def test_a_title(found: Finding, title: str) -> None:
    assert titled(found).title == title


def test_each_built_in_kind_states_its_harm() -> None:
    headlines = {findings.kind_of(kind).headline for kind in findings.BUILT_IN}
    assert findings.UNKNOWN_HARM not in headlines


def test_a_suite_names_the_worst_harm_of_any_run() -> None:
    stale, lost = defect("stale read", causes.UNREPLICATED), defect("lost write")
    (failure,) = group([stale, lost])
    assert failure.finding.title == "lost data"
