"""Describes a violation in the terms that an entry of the user's file can limit."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import replace
from itertools import islice
from math import inf

from harness.checker.causes.requests import refused_repetition
from harness.core.findings import READ_FAILED_WRITE
from harness.core.nemeses.names import fault_name
from harness.core.plan import Plan
from harness.core.results.defects import Harm, Sighting
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.suite_results.accepted import nemesis_of

MOST_WORDS = 40
"""A symptom has at most this many words of a server's message."""
_FORMER_WORDS = 16
_DATES = r"\b(Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|Mon|Tue|Wed|Thu|Fri|Sat|Sun)\b"
_PATH = re.compile(r"[\w.+@=~-]*(/[\w.+@=~-]*)+")
_CHANGING = re.compile(rf"\S*…\S*|\w*\d\w*|{_DATES}")
"""The parts of a message that differ between runs: cut words, numbers and dates."""
_FORMER_CHANGING = re.compile(f"{_PATH.pattern}|{_CHANGING.pattern}")
_HEX_DIGITS = re.compile(r"(?<![\w'’.-])[b-f](?![\w'’-])|(?:(?<=[,=] )|(?<==))[a-f]{1,2}\b")
"""A small hexadecimal number may have only letters. Except after a sign, two may be a word."""
_FIXED_NAME = re.compile(r"[a-z_.-]+|\w+\.[a-z]+")
"""The name of a file that is neither numbered nor random."""
_WORD = re.compile(r"\w+|(?<= )([<>]=?|[!=]=)(?= )")


def sighting_of(record: RunRecord, anomaly: Anomaly, cause: str) -> Sighting:
    """How a violation with this likely cause has shown."""
    assert record.plan
    # Without a cause, only the order in time connects a violation with a fault.
    until_ns = inf if cause or anomaly.at_ns is None else anomaly.at_ns
    faults = {
        fault_name(fault.kind)
        for fault in record.ordinary_faults
        if fault.had_any_effect and fault.asked_ns <= until_ns
    }
    return sighting_in(record.plan, faults, anomaly, cause)


def sighting_in(plan: Plan, faults: Iterable[str], anomaly: Anomaly, cause: str) -> Sighting:
    """The same for a run that has no record yet, after the faults with these names."""
    spec = plan.spec
    symptom, former = symptom_of(anomaly), former_symptom_of(anomaly)
    return Sighting(
        symptom,
        cause,
        nemesis_of(spec),
        spec.workload_name,
        len(plan.nodes),
        spec.isolation,
        tuple(sorted(faults)),
        former_symptom="" if former == symptom else former,
    )


def as_compared(record: RunRecord, anomaly: Anomaly) -> Anomaly:
    """A duplicate that a refused call explains is the same defect as a read of a refused write."""
    is_refused = refused_repetition(record, anomaly) is not None
    return replace(anomaly, kind=READ_FAILED_WRITE) if is_refused else anomaly


def symptom_of(anomaly: Anomaly) -> str:
    """The kind of a violation, and the part of its detail that is the same in all runs."""
    detail = " ".join(anomaly.detail.split())
    if Harm.of(anomaly.kind) is Harm.NO_SERVICE:
        words = lasting_words(anomaly.message or anomaly.detail)
        detail = " in ".join(filter(None, (words, anomaly.place)))
    return ": ".join(filter(None, (anomaly.kind, detail)))


def lasting_words(message: str) -> str:
    """The words of a message that are the same in all runs. Of a path, only the file stays."""

    def name(path: re.Match[str]) -> str:
        last = path[0].rpartition("/")[2]
        return last if _FIXED_NAME.fullmatch(last) else "."

    without_paths = _PATH.sub(name, message)
    words = _WORD.finditer(_HEX_DIGITS.sub(".", _CHANGING.sub(".", without_paths)))
    return " ".join(word[0] for word in islice(words, MOST_WORDS))


def former_symptom_of(anomaly: Anomaly) -> str:
    """The symptom in version 0.7.0. Users have committed it, and ids that follow from it."""
    is_message = Harm.of(anomaly.kind) is Harm.NO_SERVICE
    text = _FORMER_CHANGING.sub(" ", anomaly.detail) if is_message else anomaly.detail
    words = re.findall(r"\w+", text)[:_FORMER_WORDS]
    return ": ".join(filter(None, (anomaly.kind, " ".join(words))))
