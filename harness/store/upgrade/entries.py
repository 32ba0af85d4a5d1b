"""Matches the entries of ``harness-accepted.toml`` that earlier releases wrote to today's findings.

An old id or symptom cannot be converted without a run, because it leaves out what tells today's
findings apart. So each entry is translated for one violation at a time.

- An entry of 0.5.0 covers its ``symptoms``.
- One of 0.6.0 may have the id of a guess that is no longer made, and lacks the symptoms that this
  guess has implied.
- One of 0.7.0 or 0.8.0 for a dead server has fewer words of its message, and no place in the code.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice

from harness.analysis.detectors import is_report
from harness.checker.causes import copies, requests
from harness.checker.causes.choice import Basis, Row, choose
from harness.checker.causes.likely import EARLY_ANSWERS
from harness.core.findings import NO_PRE_VOTE, Family, family_of
from harness.core.results import causes
from harness.core.results.finding_ids import INCONSISTENT, exit_key, guess_key, harm_name, id_of
from harness.core.results.findings import Finding
from harness.core.results.harms import Harm
from harness.core.results.likeness import implies
from harness.core.results.sightings import Sighting
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly
from harness.privacy.public import public, redactor_for
from harness.suite_results.accepted import Accepted, AcceptedEntry, Named, system_of

_OLD_HARMS: dict[str, str] = {Family.DIFFERENT: INCONSISTENT, Family.DOUBLED: "extra"}
"""0.6.0 has separated the first family, and its successor the second."""
_FROM_TIMES = (causes.UNREPLICATED, causes.NOT_ON_DISK, causes.OLD_LEADER, causes.LAGGING_FOLLOWER)
_WITHDRAWN = (
    Row(Basis.COPIES, copies.fate),
    Row(Basis.TIMES, requests.applied_twice),
    Row(Basis.TIMES, requests.sent_again),
)
"""The rules that 0.6.0 trusted more."""

_DATES = r"\b(Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|Mon|Tue|Wed|Thu|Fri|Sat|Sun)\b"
_PATH = r"[\w.+@=~-]*(/[\w.+@=~-]*)+"
_CHANGING = rf"\S*…\S*|\w*\d\w*|{_DATES}"
_HEX_DIGITS = r"(?<![\w'’.-])[b-f](?![\w'’-])|(?:(?<=[,=] )|(?<==))[a-f]{1,2}\b"


def judged(accepted: Accepted, found: Sequence[Named]) -> list[Finding]:
    """The findings of a run, each with the user's reason or with what its scope lacks."""
    findings = [_judged(accepted, one) for one in found]
    covered = [
        (one, finding) for one, finding in zip(found, findings, strict=True) if finding.accepted
    ]

    def as_implied(one: Named, finding: Finding) -> Finding:
        """Accepts a finding that 0.6.0 left out because an accepted one implied it."""
        if finding.accepted:
            return finding
        for known, origin in covered:
            if _was_implied(known, origin.id, one):
                return replace(finding, id=origin.id, accepted=origin.accepted)
        return finding

    return [*map(as_implied, found, findings)]


def with_symptom(entry: AcceptedEntry, anomaly: Anomaly, today: str) -> AcceptedEntry:
    """An entry with today's symptom of a violation, if it has an earlier one."""
    return _with_symptom(entry, _symptoms(anomaly), today)


def _with_symptom(entry: AcceptedEntry, earlier: Sequence[str], today: str) -> AcceptedEntry:
    is_named = not {*earlier}.isdisjoint(entry.symptoms)
    return replace(entry, symptoms=(*entry.symptoms, today)) if is_named else entry


def _judged(accepted: Accepted, found: Named) -> Finding:
    """Judges one finding, with the entries translated to today's symptoms.

    The finding has its earlier ids only while it is compared.
    """
    finding = found.finding
    record = found.record
    assert record.plan
    symptoms = public(_symptoms(found.anomaly), redactor_for(record.plan.spec, record.secrets))

    def today(entry: AcceptedEntry) -> AcceptedEntry:
        entry = _with_symptom(entry, symptoms, finding.first.symptom)
        if _has_suspected(entry, finding):
            return AcceptedEntry(entry.id, reason=entry.reason, harm=entry.harm, guess=finding.id)
        return entry

    with_old_ids = replace(finding, other_ids=(*finding.other_ids, *_ids(found)))
    result = Accepted(tuple(map(today, accepted.entries))).judge(with_old_ids)
    return replace(result, other_ids=tuple(sorted(finding.ids - {result.id})))


def _has_suspected(entry: AcceptedEntry, finding: Finding) -> bool:
    """0.7.0 named the syncs behind an accepted exit, because a test changed the id of the exit."""
    ids = {id_of(entry.system, name) for name in entry.suspects}
    return finding.tested_id in ids and finding.first.symptom in entry.symptoms


def _ids(found: Named) -> Iterator[str]:
    """Yields the ids that earlier releases may have given a finding.

    Each key gives two ids, because a system had the name of its target before it had a stable one.
    """
    assert found.record.plan
    spec = found.record.plan.spec
    for key in _keys(found):
        yield from (id_of(system, key) for system in (system_of(spec), spec.target))
    origin = found.origin
    # 0.7.0 gave an exit the id of an earlier one, even if the messages differed.
    if origin and origin.finding.first.exit_message and found.finding.first.exit_message:
        yield from (origin.finding.id, *origin.finding.other_ids, *_ids(origin))


def _keys(found: Named) -> Iterator[str]:
    """The keys from which earlier releases have made the id of a finding."""
    finding = found.finding
    anomaly = found.anomaly
    diagnosis = found.diagnosis
    seen = finding.first
    if seen.rule and finding.likely_cause.variant:
        return  # An entry of 0.5.0 names no rule, so it would cover both.
    if seen.exit_message:
        yield exit_key(Sighting.from_symptom(_symptom_in_0_8(anomaly)).detail)
    if diagnosis:
        yield from filter(None, (diagnosis.key, diagnosis.former_key, *diagnosis.guesses))
        return
    detail = seen.rule or _symptom_in_0_7(anomaly)
    yield guess_key(seen.cause or harm_name(seen.kind))
    yield f"{seen.cause}: {detail}"
    headline = found.record.ending.cause
    is_outage = Harm.of(seen.kind) is Harm.NO_SERVICE or seen.kind == NO_PRE_VOTE
    if is_outage and found.record.traces and headline and headline.id:
        yield guess_key(headline.id)  # 0.5.0 gave it the cause of the headline.
    elif not seen.cause:
        yield guess_key(_OLD_HARMS.get(family_of(seen.kind), harm_name(seen.kind)))
    if withdrawn := _withdrawn_cause(found):
        yield from (guess_key(withdrawn), f"{withdrawn}: {detail}")


def _was_implied(known: Named, accepted_id: str, other: Named) -> bool:
    """Whether 0.6.0 has left out a violation, because a guess that is no longer made implied it."""
    if known.record is not other.record or accepted_id not in _ids(known):
        return False
    origin = replace(known.finding.first, cause=_withdrawn_cause(known))
    seen = replace(other.finding.first, cause=_withdrawn_cause(other))
    only_origin_had_faults = bool(origin.faults) and not seen.faults
    return bool(seen.cause) and not only_origin_had_faults and implies(origin, seen)


def _withdrawn_cause(found: Named) -> str:
    """Like :func:`withdrawn_cause`, but empty after a search, and beside a traced headline."""
    record = found.record
    if found.diagnosis or (record.traces and found.finding.witness.is_beside):
        return ""
    return withdrawn_cause(record, found.anomaly, found.finding.cause_id)


def withdrawn_cause(record: RunRecord, anomaly: Anomaly, today: str) -> str:
    """The cause that 0.6.0 has named in place of today's cause. Empty if there was none."""
    # It guessed from times, although the copies contradicted it.
    is_refuted = not today and copies.was_on_majority(record, anomaly)
    refuted = choose(record, anomaly, EARLY_ANSWERS).id if is_refuted else ""
    withdrawn = choose(record, anomaly, _WITHDRAWN).id
    cause = today or refuted
    family = family_of(anomaly.kind)
    if withdrawn == causes.NOT_RETURNED:
        was_preferred = not cause and family == Family.LOST
    else:
        is_strong = withdrawn == causes.LOGS_DIVERGE or family in (Family.LOST, Family.DIFFERENT)
        was_preferred = not cause or (is_strong and cause in _FROM_TIMES)
    return withdrawn if withdrawn and was_preferred else refuted


def _symptoms(anomaly: Anomaly) -> tuple[str, ...]:
    if Harm.of(anomaly.kind) is not Harm.NO_SERVICE:
        return (_symptom_in_0_7(anomaly),)
    return _symptom_in_0_7(anomaly), _symptom_in_0_8(anomaly)


def _symptom_in_0_7(anomaly: Anomaly) -> str:
    """The symptom as 0.7.0 wrote it: the kind, and the first 16 words of the detail."""
    is_message = Harm.of(anomaly.kind) is Harm.NO_SERVICE
    text = re.sub(f"{_PATH}|{_CHANGING}", " ", anomaly.detail) if is_message else anomaly.detail
    return ": ".join(filter(None, (anomaly.kind, " ".join(re.findall(r"\w+", text)[:16]))))


def _symptom_in_0_8(anomaly: Anomaly) -> str:
    """The symptom of a dead server as 0.8.0 wrote it, with the first 40 words of its message.

    Only the reports of sanitizers had a place in the code.
    """

    def name(path: re.Match[str]) -> str:
        last = path[0].rpartition("/")[2]
        return last if re.fullmatch(r"[a-z_.-]+|\w+\.[a-z]+", last) else "."

    message = anomaly.message or anomaly.detail
    text = re.sub(_PATH, name, message)
    text = re.sub(_CHANGING, ".", text)
    text = re.sub(_HEX_DIGITS, ".", text)
    word_or_comparison = r"\w+|(?<= )([<>]=?|[!=]=)(?= )"
    words = (word[0] for word in re.finditer(word_or_comparison, text))
    place = anomaly.place if is_report(message) else ""
    detail = " in ".join(filter(None, (" ".join(islice(words, 40)), place)))
    return ": ".join(filter(None, (anomaly.kind, detail)))
