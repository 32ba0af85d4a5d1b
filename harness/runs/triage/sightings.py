"""Describes a violation in the terms that an entry of the user's file can limit."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import replace
from itertools import islice
from math import inf

from harness.analysis.crash_log import quoted
from harness.analysis.rare_lines import message_of
from harness.checker.causes.requests import refused_repetition
from harness.core.findings import READ_FAILED_WRITE
from harness.core.plan import Plan
from harness.core.results.harms import Harm
from harness.core.results.sightings import Sighting
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.suite_results.accepted import nemesis_of

MOST_WORDS = 40
"""A symptom has at most this many words of a server's message."""
LONGEST_TITLE = 200
_DATA = "/data/"
"""How the path of a node's data folder ends, also in most containers."""
_DATES = r"\b(Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|Mon|Tue|Wed|Thu|Fri|Sat|Sun)\b"
_PATH = re.compile(r"[\w.+@=~-]*(/[\w.+@=~-]*)+")
_CHANGING = re.compile(rf"\S*…\S*|\w*\d\w*|{_DATES}")
"""The parts of a message that differ between runs: cut words, numbers and dates."""
_HEX_DIGITS = re.compile(r"(?<![\w'’.-])[b-f](?![\w'’-])|(?:(?<=[,=] )|(?<==))[a-f]{1,2}\b")
"""A small hexadecimal number may have only letters. Except after a sign, two may be a word."""
_PART = re.compile(r"[^\W_]+")
_NAME = re.compile(r"[a-z]+|([A-Z][a-z]{2,})+|[a-z]{2,}[A-Z][a-z]{3,}|[A-Z]+")
"""A part of a file's name that a person has chosen, unlike ``tmpXyZabc``."""
_NUMBERED = re.compile(r"(?i)(?=.*[g-z])([a-z]{3,})\d+")
_HASH = re.compile(r"(?i)[0-9a-f]{4,}")
_WORD = re.compile(r"\w+|(?<= )([<>]=?|[!=]=)(?= )")


def sighting_of(record: RunRecord, anomaly: Anomaly, cause: str) -> Sighting:
    """How a violation with this likely cause has shown."""
    assert record.plan
    # Without a cause, only the order in time connects a violation with a fault.
    until_ns = inf if cause or anomaly.at_ns is None else anomaly.at_ns
    faults = {
        fault.kind
        for fault in record.ordinary_faults
        if fault.had_any_effect and fault.asked_ns <= until_ns
    }
    return sighting_in(record.plan, faults, anomaly, cause)


def sighting_in(plan: Plan, faults: Iterable[str], anomaly: Anomaly, cause: str) -> Sighting:
    """Like :func:`sighting_of`, for a run without a record. ``faults`` are the names of faults."""
    spec = plan.spec
    return replace(
        signs_of(anomaly),
        cause=cause,
        nemesis=nemesis_of(spec),
        workload=spec.workload_name,
        nodes=len(plan.nodes),
        isolation=spec.isolation,
        faults=tuple(sorted(faults)),
    )


def as_compared(record: RunRecord, anomaly: Anomaly) -> Anomaly:
    """A duplicate that a refused call explains is the same defect as a read of a refused write."""
    is_refused = refused_repetition(record, anomaly) is not None
    return replace(anomaly, kind=READ_FAILED_WRITE) if is_refused else anomaly


def signs_of(anomaly: Anomaly) -> Sighting:
    """The kind of a violation, and the part of its detail that is the same in all runs."""
    if Harm.of(anomaly.kind) is not Harm.NO_SERVICE:
        return Sighting(anomaly.kind, words=" ".join(anomaly.detail.split()))
    words = lasting_words(anomaly.message or anomaly.detail)
    return Sighting(anomaly.kind, words=words, place=anomaly.place)


def lasting_words(message: str) -> str:
    """The words of a message that are the same in all runs."""
    without_paths = _PATH.sub(lambda path: _lasting_names(_in_data_folder(path[0])), message)
    words = _WORD.finditer(_HEX_DIGITS.sub(".", _CHANGING.sub(".", without_paths)))
    return " ".join(word[0] for word in islice(words, MOST_WORDS))


def readable(anomaly: Anomaly) -> str:
    """The message of a dead server, without its time and the folders of this machine."""
    if Harm.of(anomaly.kind) is not Harm.NO_SERVICE:
        return ""
    message = message_of(anomaly.message or anomaly.detail)
    message = _PATH.sub(lambda path: _in_data_folder(path[0]), message)
    return " in ".join(filter(None, (quoted(message, LONGEST_TITLE), anomaly.place)))


def _in_data_folder(path: str) -> str:
    """The part of a path below a node's data folder. Of any other path, only the file."""
    _, found, below = path.rpartition(_DATA)
    return below if found else path.rpartition("/")[2]


def _lasting_names(path: str) -> str:
    """The names in a path, without their numbers and their random parts."""

    def lasting(part: re.Match[str]) -> str:
        if numbered := _NUMBERED.fullmatch(part[0]):
            return numbered[1]
        is_hash = _HASH.fullmatch(part[0]) and re.search(r"\d", path)
        return part[0] if _NAME.fullmatch(part[0]) and not is_hash else ""

    names = (name.strip("_") for name in re.split(r"\W", _PART.sub(lasting, path)))
    return ".".join(filter(None, names)) or "."
