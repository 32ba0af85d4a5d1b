"""A finding: one defect of a system, whatever faults and workloads have shown it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from harness.core.results.causes import Cause
from harness.core.results.finding_ids import guess_key, harm_name, id_of
from harness.core.results.harms import Harm
from harness.core.results.sightings import Sighting
from harness.core.verdict import Anomaly, CheckResult, Doubt, Sign, gravest


@dataclass(frozen=True, slots=True)
class Witness:
    """The violation that the report of a finding shows, and where it is.

    Attributes:
        sentence: its headline.
        check, position: the check that lists it, and its position among this check's anomalies.
            ``check`` is empty if no check lists it.
        message: the last words of a dead server, without their time and their folders.
        remarks: those of the run that are only about this violation.
        folder: that of its run, relative to the search that has found it. Else empty.
        is_most_severe: whether its run has no worse violation.
        is_beside: whether another finding has the headline of its run.
    """

    sentence: str = ""
    check: str = ""
    position: int = 0
    message: str = ""
    remarks: tuple[str, ...] = ()
    folder: str = ""
    is_most_severe: bool = True
    is_beside: bool = False

    @property
    def has_headline(self) -> bool:
        """Whether it has the headline of the run or the search that has found it."""
        return not (self.folder or self.is_beside)


@dataclass(frozen=True, slots=True)
class Finding:
    """The violations of a run that have one cause, or else a doubt.

    Its texts may quote a server, so a view must escape them.

    Attributes:
        id: the same for other seeds, workloads and machines.
        title: a short phrase that names the harm (:mod:`.titles`).
        symptom: the kind of its most severe violation (:mod:`harness.core.findings`).
        sightings: the finding is accepted only if the user's file covers all of them.
        other_ids: those that it has beside other findings, or without a test. Entries with them
            cover it too.
        accepted: the user's reason, if the finding is accepted.
        outside: why the finding is not accepted, although the user's file has its id.
        doubt: set if it has no violation. Then its id is enough to accept it.
    """

    id: str
    title: str
    harm: Harm
    symptom: str = ""
    sightings: tuple[Sighting, ...] = ()
    likely_cause: Cause = field(default_factory=Cause)
    witness: Witness = field(default_factory=Witness)
    other_ids: tuple[str, ...] = ()
    accepted: str = ""
    outside: str = ""
    doubt: Doubt | None = None

    @property
    def ids(self) -> frozenset[str]:
        """All ids by which the user's file can name it."""
        return frozenset({self.id, *self.other_ids})

    @property
    def first(self) -> Sighting:
        """How its most severe violation has shown."""
        return self.sightings[0] if self.sightings else Sighting(self.symptom)

    @property
    def cause(self) -> str:
        """Its cause in one or two sentences. Empty if there is not even a guess."""
        return next(iter(self.likely_cause.evidence), "")

    @property
    def cause_id(self) -> str:
        """The id of its cause. Empty if that is unknown."""
        return self.first.cause

    @property
    def is_tested(self) -> bool:
        """Whether the failure was gone when the harness removed its cause. Else that is a guess."""
        return self.likely_cause.test is not None

    @property
    def tested_id(self) -> str:
        """The id of its tested cause. It differs from :attr:`id` if a server has died."""
        return self.likely_cause.test.id if self.likely_cause.test else ""

    @property
    def faults(self) -> tuple[str, ...]:
        """The families of the faults that can show a tested finding. Empty if it needs none."""
        return self.likely_cause.test.faults if self.likely_cause.test else ()

    @property
    def missing_syncs(self) -> tuple[str, ...]:
        """The syncs that simulate the fix of a tested finding, or else the suspects of a guess."""
        test = self.likely_cause.test
        return test.syncs if test else self.first.undone_syncs


@dataclass(frozen=True, slots=True)
class Absent:
    """An accepted finding that did not show. ``is_sought`` if some runs could have shown it.

    ``is_gone`` if its absence from these runs is unlikely by chance.
    """

    id: str
    title: str
    is_sought: bool = True
    is_gone: bool = False


def guessed(system: str, seen: Sighting, cause: str = "") -> Finding:
    """The finding of a violation whose cause was not tested. ``cause`` describes the guess."""
    return Finding(
        id=id_of(system, guess_key(seen.cause or harm_name(seen.kind))),
        title="",
        harm=Harm.of(seen.kind),
        symptom=seen.kind,
        sightings=(seen,),
        likely_cause=Cause(seen.cause, evidence=(cause,) if cause else ()),
    )


def doubt_as_finding(doubt: Doubt) -> Finding:
    """A doubt in the form in which suites and the user's file keep findings."""
    quotes_server = doubt.kind in (Sign.EXIT, Sign.PANIC)
    return Finding(
        id=doubt.id,
        title=f"{doubt.kind} ({doubt.detail})" if doubt.detail else str(doubt.kind),
        harm=Harm.LOST if doubt.kind is Sign.FEW_COPIES else Harm.NO_SERVICE,
        witness=Witness(str(doubt), message=doubt.detail if quotes_server else ""),
        accepted=doubt.accepted,
        doubt=doubt,
    )


def leading_violation(
    finding: Finding | None, results: Sequence[CheckResult]
) -> tuple[CheckResult, Anomaly] | None:
    """The violation that shows a finding. Without a finding, it is the most severe one."""
    if finding is None or finding.witness.is_most_severe:
        return gravest(results)
    witness = finding.witness
    for result in results:
        if result.checker == witness.check and witness.position < len(result.anomalies):
            return result, result.anomalies[witness.position]
    return gravest(results)


def ordered(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """The worst harm first, and accepted findings last."""
    return tuple(sorted(findings, key=lambda finding: (bool(finding.accepted), finding.harm.rank)))
