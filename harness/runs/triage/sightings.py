"""Describes a violation in the terms that an entry of the user's file can limit."""

from __future__ import annotations

import re
from dataclasses import replace
from math import inf

from harness.checker.causes.requests import refused_repetition
from harness.core.findings import READ_FAILED_WRITE
from harness.core.nemeses.names import fault_name
from harness.core.results.defects import Harm, Sighting
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.suite_results.accepted import nemesis_of

MOST_WORDS = 16
"""A symptom has at most this many words of a server's message."""
_CHANGING = re.compile(
    r"[\w.+@=~-]*(/[\w.+@=~-]*)+|\S*…\S*|\w*\d\w*"
    r"|\b(Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|Mon|Tue|Wed|Thu|Fri|Sat|Sun)\b"
)
"""The parts of a message that differ between runs: paths, cut words, numbers and dates."""


def sighting_of(record: RunRecord, anomaly: Anomaly, cause: str) -> Sighting:
    """How a violation with this likely cause has shown."""
    assert record.plan
    spec = record.plan.spec
    # Without a cause, only the order in time connects a violation with a fault.
    until_ns = inf if cause or anomaly.at_ns is None else anomaly.at_ns
    faults = {
        fault_name(fault.kind)
        for fault in record.ordinary_faults
        if fault.had_any_effect and fault.asked_ns <= until_ns
    }
    return Sighting(
        symptom_of(anomaly),
        cause,
        nemesis_of(spec),
        spec.workload_name,
        len(record.plan.nodes),
        spec.isolation,
        tuple(sorted(faults)),
    )


def as_compared(record: RunRecord, anomaly: Anomaly) -> Anomaly:
    """A duplicate that a refused call explains is the same defect as a read of a refused write."""
    is_refused = refused_repetition(record, anomaly) is not None
    return replace(anomaly, kind=READ_FAILED_WRITE) if is_refused else anomaly


def symptom_of(anomaly: Anomaly) -> str:
    """The kind of a violation, and the part of its detail that is the same in all runs."""
    is_message = Harm.of(anomaly.kind) is Harm.NO_SERVICE
    words = re.findall(r"\w+", _CHANGING.sub(" ", anomaly.detail) if is_message else anomaly.detail)
    return ": ".join(filter(None, (anomaly.kind, " ".join(words[:MOST_WORDS]))))
