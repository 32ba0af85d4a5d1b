"""A finding: one defect of a system, whatever faults and workloads have shown it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from enum import Enum
from hashlib import sha256

from harness.core import findings
from harness.core.findings import Family, Severity, family_of, kind_of
from harness.core.results.causes import Account
from harness.core.verdict import Anomaly, CheckResult, Doubt, Sign, gravest

ID_LENGTH = 7

_HARM_NAMES: dict[str, str] = {
    Family.LOST: "lost",
    Family.DIFFERENT: "different",
    Family.EXTRA: "extra",
    Family.DOUBLED: "doubled",
    Family.DIRTY: "dirty",
    Family.NO_SNAPSHOT: "no snapshot",
    Family.WRITE_SKEW: "write skew",
    Family.OUTAGE: "no service",
    Family.NO_START: "no service",
    Family.CRASH: findings.SERVER_CRASHED,
}
"""Ids contain these names, so they must never change."""
INCONSISTENT = "inconsistent"
"""The name of the harm for all other built-in kinds of violations."""


class Harm(Enum):
    """What a defect does to the users of a system. The worst comes first."""

    LOST = "lost data"
    WRONG = "wrong data"
    INCONSISTENT = "inconsistent answers"
    NO_SERVICE = "no service"
    NEW_NODE = "a new node cannot start"

    @classmethod
    def of(cls, symptom: str) -> Harm:
        """The harm of a kind of violation."""
        if family_of(symptom) in (Family.OUTAGE, Family.NO_START, Family.CRASH):
            return cls.NO_SERVICE
        of_data = {
            Severity.LOST: cls.LOST,
            Severity.DIFFERENT: cls.WRONG,
            Severity.WRONG: cls.WRONG,
        }
        return of_data.get(kind_of(symptom).severity, cls.INCONSISTENT)

    @property
    def rank(self) -> int:
        """0 for the worst harm."""
        return [*Harm].index(self)


@dataclass(frozen=True, slots=True)
class Sighting:
    """How a finding has shown in a run. The scope of an accepted finding is compared with it.

    Attributes:
        symptom: the kind of the violation, and after a colon its detail, if it has one.
        cause: the id of the likely cause. Empty if it is unknown.
        nemesis: the value of ``--nemesis``.
        faults: those that took effect. Without a cause, only those before the violation count.
        rule: the rule of Raft or of storage that the traces show as broken, if any.
    """

    symptom: str
    cause: str = ""
    nemesis: str = "none"
    workload: str = ""
    nodes: int = 1
    isolation: str = ""
    faults: tuple[str, ...] = ()
    rule: str = ""

    @property
    def kind(self) -> str:
        """The kind of the violation."""
        return self.symptom.partition(": ")[0]

    @property
    def detail(self) -> str:
        """A server's exit message or assertion, or an application's rule. Else empty."""
        return self.symptom.partition(": ")[2]

    @property
    def exit_message(self) -> str:
        """What a dead server is known by. Empty for other violations."""
        return self.detail if Harm.of(self.kind) is Harm.NO_SERVICE else ""


@dataclass(frozen=True, slots=True)
class Finding:
    """A finding of a run or of a suite. Its texts may quote a server, so a view must escape them.

    Attributes:
        id: the same for other seeds, workloads and machines.
        title: a short phrase that names the harm (:mod:`.titles`).
        symptom: the kind of its most severe violation (:mod:`harness.core.findings`).
        cause: one or two sentences. Empty if there is not even a guess.
        is_tested: whether the failure was gone when the harness removed this cause. Otherwise the
            cause is a guess.
        accepted: the user's reason, if the finding is accepted.
        folder: that of the run which shows it, relative to the run that has found it.
        faults: the families of the faults that can show a tested finding. Empty if it needs none.
        sightings: the finding is accepted only if the user's file covers all of them.
        outside: why the finding is not accepted, although the user's file has its id.
        is_beside: whether another finding has the headline of its run.
        sentence: its own headline. In a run's ending, it is empty for the most severe violation.
        violation: the check that shows it, and the position among this check's anomalies.
        other_ids: those that it has beside other findings, or without a test. Entries with them
            cover it too.
        detail: the rule or the symptom that tells it from another finding with the same cause.
        missing_syncs: those that simulate the fix of a tested finding. For a guess, those that may
            have kept its server from starting.
        tested_id: the id of its tested cause. It differs from ``id`` if a server has died.
        account: what its own page needs. None if its run has no other finding.
        is_doubt: whether it stands for a doubt. Its id is enough to accept it.
        message: the last words of a dead server, without their time and their folders.
        evidence: in a suite, the sentences that the report of its run states first.
        answers: those of a doubt that is a question about the system's design.
    """

    id: str
    title: str
    harm: Harm
    symptom: str = ""
    cause: str = ""
    is_tested: bool = False
    accepted: str = ""
    folder: str = ""
    faults: tuple[str, ...] = ()
    sightings: tuple[Sighting, ...] = ()
    outside: str = ""
    is_beside: bool = False
    sentence: str = ""
    violation: tuple[str, int] | None = None
    other_ids: tuple[str, ...] = ()
    detail: str = ""
    missing_syncs: tuple[str, ...] = ()
    tested_id: str = ""
    account: Account | None = field(default=None, repr=False)
    is_doubt: bool = field(default=False, repr=False)
    message: str = field(default="", repr=False)
    evidence: tuple[str, ...] = field(default=(), repr=False)
    answers: tuple[tuple[str, str], ...] = field(default=(), repr=False)

    @property
    def first(self) -> Sighting:
        """How its most severe violation has shown."""
        return self.sightings[0] if self.sightings else Sighting(self.symptom)

    @property
    def cause_id(self) -> str:
        """The id of its cause. Empty if that is unknown."""
        return self.first.cause

    @property
    def place(self) -> str:
        """Tells the findings of a run apart. Empty for the one with the headline."""
        return f"{self.folder}#{self.id}" if self.is_beside else self.folder


@dataclass(frozen=True, slots=True)
class Absent:
    """An accepted finding that did not show. ``is_sought`` if some runs could have shown it.

    ``is_gone`` if its absence from these runs is unlikely by chance.
    """

    id: str
    title: str
    is_sought: bool = True
    is_gone: bool = False


def harm_name(kind: str) -> str:
    """What the id of a finding stands for if the cause is unknown. A plug-in's kind is its own."""
    return _HARM_NAMES.get(family_of(kind), INCONSISTENT) if kind in findings.BUILT_IN else kind


def guess_key(name: str) -> str:
    """The key of a finding that was not tested, from its cause or the name of its harm."""
    return f"guess: {name}"


def exit_key(message: str) -> str:
    """The key of a finding in which a server has died, whether or not its cause was tested."""
    return f"exit: {message}"


def id_of(system: str, key: str) -> str:
    """The id of a defect. Users commit ids, so the keys that callers pass must never change."""
    return sha256(f"{system}\n{key}".encode(errors="replace")).hexdigest()[:ID_LENGTH]


def guessed(system: str, seen: Sighting, cause: str = "") -> Finding:
    """The finding of a violation whose cause was not tested. ``cause`` describes the guess."""
    name = id_of(system, guess_key(seen.cause or harm_name(seen.kind)))
    return Finding(name, "", Harm.of(seen.kind), seen.kind, cause, sightings=(seen,))


def leading_violation(
    finding: Finding | None, results: Sequence[CheckResult]
) -> tuple[CheckResult, Anomaly] | None:
    """The violation that shows a finding. Without a finding, it is the most severe one."""
    if finding and finding.sentence and finding.violation:
        checker, position = finding.violation
        for result in results:
            if result.checker == checker and position < len(result.anomalies):
                return result, result.anomalies[position]
    return gravest(results)


def ordered(found: Iterable[Finding]) -> tuple[Finding, ...]:
    """The worst harm first, and accepted findings last."""
    return tuple(sorted(found, key=lambda finding: (bool(finding.accepted), finding.harm.rank)))


def doubt_as_finding(doubt: Doubt) -> Finding:
    """A doubt in the form in which suites and the user's file keep findings. It has no symptom."""
    title = f"{doubt.kind} ({doubt.detail})" if doubt.detail else str(doubt.kind)
    harm = Harm.LOST if doubt.kind is Sign.FEW_COPIES else Harm.NO_SERVICE
    return Finding(
        doubt.id,
        title,
        harm,
        accepted=doubt.accepted,
        is_doubt=True,
        message=doubt.detail if doubt.kind in (Sign.EXIT, Sign.PANIC) else "",
        answers=doubt.answers,
    )
