"""Gives an invented run of a suite the finding that the triage would give it."""

from __future__ import annotations

from dataclasses import replace

from harness.core.results.findings import Sighting, guessed
from harness.core.results.titles import titled
from harness.suite_results.campaign import RunSummary


def with_finding(run: RunSummary, cause: str = "") -> RunSummary:
    """A run with a finding or without a violation stays as it is."""
    if run.findings or not run.symptom:
        return run
    found = guessed(run.spec.target, Sighting(run.symptom, run.cause, faults=run.faults), cause)
    return replace(run, findings=(replace(titled(found), sentence=run.sentence),))
