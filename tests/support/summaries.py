"""Gives an invented run of a suite the finding that the triage would give it."""

from __future__ import annotations

from dataclasses import replace

from harness.core.results.causes import CauseTest
from harness.core.results.findings import Finding, Witness, guessed
from harness.core.results.sightings import Sighting
from harness.core.results.titles import titled
from harness.suite_results.campaign import RunSummary


def with_finding(run: RunSummary, cause: str = "") -> RunSummary:
    """A run with a finding or without a violation stays as it is."""
    if run.findings or not run.symptom:
        return run
    found = guessed(run.spec.target, Sighting(run.symptom, run.cause, faults=run.faults), cause)
    return replace(run, findings=(replace(titled(found), witness=Witness(run.sentence)),))


def with_test(finding: Finding, test: CauseTest | None) -> Finding:
    """The finding with this test of its cause. Without one, it is a guess."""
    return replace(finding, likely_cause=replace(finding.likely_cause, test=test))
