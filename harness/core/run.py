"""A finished run as the reports see it, and how it ended."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.core.cluster.machine_clocks import MachineClock, uncertainty_ns
from harness.core.cluster.node_logs import NodeLog
from harness.core.copies import Copies
from harness.core.faults import FaultRecord
from harness.core.operations import History
from harness.core.plan import Plan
from harness.core.protocols import Limits
from harness.core.results.causes import Cause
from harness.core.results.crash_findings import StoredCrash
from harness.core.results.explanation import Explanation
from harness.core.results.extras import NOT_SHOWN, Extras
from harness.core.results.findings import Absent, Finding
from harness.core.results.outcome import ACCEPTED, FAILED_TO_RUN, RunOutcome, decide
from harness.core.results.settings import Settings
from harness.core.results.setup import Repeats, Setup
from harness.core.transcripts import Transcripts
from harness.core.values import Value
from harness.core.verdict import CheckResult, Doubt, ExitCode
from harness.core.walks import ordinary_faults
from harness.core.wording import counted

LogReader = Callable[[int], Mapping[str, NodeLog]]
CopiesReader = Callable[[], Copies | None]


@dataclass(frozen=True, slots=True)
class RoleSpan:
    """A period in which a node had one role: leader, follower, candidate or down.

    Times are in run nanoseconds. ``sure`` is False if the node may have lost the role before
    ``end``. This is the case if its next report is missing or shows another role or term.
    """

    node: str
    role: str
    term: int
    start: int
    end: int
    sure: bool = True


@dataclass(frozen=True, slots=True)
class PhaseSpan:
    """A phase of a run, in run nanoseconds. Times before the load are negative."""

    name: str
    start: int
    end: int


@dataclass(frozen=True, slots=True)
class Adequacy:
    """Whether a run tested enough.

    ``reasons`` says what was missing. It is empty if the run tested enough.
    """

    reasons: tuple[str, ...] = ()
    figures: Mapping[str, int] = field(default_factory=dict)

    @property
    def adequate(self) -> bool:
        """Whether the run tested enough.

        This requires that faults took effect, and that operations succeeded during and after them.
        """
        return not self.reasons

    @property
    def unread(self) -> str:
        """How many keys no node returned in the final reads, as a clause. Empty if there are none.

        Only keys with acknowledged changes count.
        """
        unread = self.figures.get("unread_keys", 0)
        if not unread:
            return ""
        keys = self.figures.get("final_keys", 0)
        return f"{unread:,} of {counted(keys, 'key')} could not be read at the end"


@dataclass(frozen=True, slots=True)
class Ending:
    """How a run ended.

    Attributes:
        word: the outcome's word in JSON (:class:`~harness.core.results.outcome.RunOutcome`).
        sentence: the headline of the report. The console shows it below the outcome.
        needed: the faults without which the violation did not occur. To find them, the run was
            repeated several times, each time without one fault.
        plain_restarts: the needed faults that a plain restart of their servers can replace.
        remarks: sentences about what need not be a violation, such as a panic in a log.
        cause: the likely cause of the most severe violation. None if it was not searched for.
        nodes: the nodes whose failure ended the run early.
        defects: the findings, the worst first and accepted ones last. They come with ``cause``.
        absent: the accepted findings that runs like this one have had, but not this one.
        doubts: the signs of defects that are not proven. The triage gives them their ids.
        otherwise: how a run with violations or doubts would have ended without them. Older versions
            did not store it.
        otherwise_sentence: the reason, unless the run would have passed.
        focus: the id of the finding that :meth:`about` has chosen. It is empty in a stored run.
    """

    word: str
    exit_code: ExitCode
    sentence: str
    adequacy: Adequacy = field(default_factory=Adequacy)
    needed: tuple[str, ...] = ()
    plain_restarts: tuple[str, ...] = ()
    remarks: tuple[str, ...] = ()
    cause: Cause | None = None
    nodes: tuple[str, ...] = ()
    findings: tuple[Finding, ...] = ()
    absent: tuple[Absent, ...] = ()
    otherwise: ExitCode | None = None
    otherwise_sentence: str = ""
    focus: str = ""
    doubts: tuple[Doubt, ...] = ()

    @classmethod
    def of(cls, outcome: RunOutcome, words: str, adequacy: Adequacy | None = None) -> Ending:
        """Creates an ending with the sentence ``words``. Adds a full stop if there is none."""
        sentence = words if words.endswith((".", "!", "?")) else f"{words}."
        return cls(outcome.word, outcome.exit_code, sentence, adequacy or Adequacy())

    @property
    def outcome(self) -> RunOutcome:
        """The outcome, with its exit code and its name for people."""
        return RunOutcome.of(self.exit_code)

    @property
    def own(self) -> Finding | None:
        """The finding of the violation in the headline."""
        in_this_run = (finding for finding in self.findings if not finding.witness.folder)
        if self.focus:
            return next((finding for finding in in_this_run if finding.id == self.focus), None)
        return next((finding for finding in in_this_run if finding.witness.has_headline), None)

    @property
    def beside(self) -> tuple[Finding, ...]:
        """The further findings that have their evidence in this run, and a page of their own."""
        further = []
        for finding in self.findings:
            witness = finding.witness
            is_in_this_run = not witness.folder
            has_page = bool(witness.check and witness.sentence)
            if witness.is_beside and is_in_this_run and has_page:
                further.append(finding)
        return tuple(further)

    @property
    def own_remarks(self) -> tuple[str, ...]:
        """The remarks about the violation in the headline, and those about the whole run."""
        of_headline = self.own.witness.remarks if self.own else ()
        of_findings = {remark for finding in self.findings for remark in finding.witness.remarks}
        of_run = (remark for remark in self.remarks if remark not in of_findings)
        remarks = *of_headline, *of_run
        has_failed = any(self.otherwise is outcome.exit_code for outcome in FAILED_TO_RUN)
        if has_failed and not self.is_accepted:  # An accepted run shows this as its obstacle.
            return *remarks, f"The run did not finish: {self.otherwise_sentence}"
        return remarks

    def led_by(self, finding: Finding) -> Ending:
        """The ending with the headline and the cause of another one of its findings."""
        return replace(
            self,
            sentence=finding.witness.sentence,
            cause=finding.likely_cause,
            needed=(),
            plain_restarts=(),
        )

    def about(self, finding: Finding) -> Ending:
        """The ending as the page of a finding in :attr:`beside` shows it."""
        return replace(self.led_by(finding), focus=finding.id)

    @property
    def open_doubts(self) -> tuple[Doubt, ...]:
        """The doubts that the user has not accepted."""
        return tuple(doubt for doubt in self.doubts if not doubt.accepted)

    @property
    def is_accepted(self) -> bool:
        """Whether the user has accepted all that has decided the outcome."""
        deciding = self.doubts if self.outcome is RunOutcome.UNDECIDED else self.findings
        return bool(deciding) and all(one.accepted for one in deciding)

    @property
    def command_exit_code(self) -> ExitCode:
        """The exit code of ``harness run``. Accepted findings and doubts do not count."""
        if not self.is_accepted:
            return self.exit_code
        if self.otherwise is None:
            return ExitCode.UNKNOWN
        if self.otherwise not in (ExitCode.VALID, ExitCode.INADEQUATE):
            return self.otherwise
        has_gaps = self.otherwise == ExitCode.INADEQUATE
        return decide(violations=(), doubts=self.open_doubts, gaps=has_gaps).exit_code

    @property
    def obstacle(self) -> str:
        """Why a run would not pass although :attr:`is_accepted`. Empty if it would."""
        return " ".join(map(str, self.open_doubts[:1])) or self.otherwise_sentence

    @property
    def shown_word(self) -> str:
        """The word of the outcome without accepted findings. A pass is then ``accepted``."""
        if not self.is_accepted:
            return self.word
        return RunOutcome.of(self.command_exit_code).word if self.command_exit_code else ACCEPTED


@dataclass(frozen=True, slots=True)
class Listed:
    """An entry in a list of stored runs.

    ``word`` is the outcome. If the run has none, it is ``running``, ``unfinished`` or ``damaged``.
    ``sentence`` explains the word. If the run is still running, it is the current phase.
    """

    folder: Path
    word: str
    sentence: str
    figures: Mapping[str, int] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Noticed:
    """A violation that the live check found. Times are in run nanoseconds.

    ``operation`` is the event index of the call that cannot be linearized. ``stopped`` says whether
    the load ended because of the violation.
    """

    operation: int
    key: Value
    returned_ns: int
    noticed_ns: int
    stopped: bool


@dataclass(frozen=True, slots=True)
class RunRecord:
    """Everything that is known about a run, read from its folder. Times are in run nanoseconds.

    Attributes:
        load_ns: when the load began and ended.
        roles: the roles of the nodes over time, from the traces or from what the nodes reported.
        clocks: for each node, pairs of a time and the error of its wall clock at this time.
        logs: the last part of each node's log.
        wall_ns: the time of the wall clock at run time zero.
        noticed: the violation that the live check found, if any.
        digest: a hash over all recorded data. Empty before the checks.
        model: the model that the history was compared with.
        phases: the phases in order, without the tear-down.
        interrupted: whether the user ended the run. Then the harness makes no further runs.
        machine_clocks: the clock of each node that ran on another machine.
        explanation: the result of ``harness explain``, if it was run.
        traces: the trace file of each node that has one.
        origin_ns: the time in the traces at run time zero.
        settings: what the clients asked of the system. None if the harness did not ask.
        check_options: the flags and values that ``harness check`` was given, except defaults.
        merged: the further files of ``harness check --merge``.
        limits: the user's limits, which also apply to :attr:`extras`.
        missing: the extras that were left out so far. Copies of the record share them.
        transcripts: finds the SQL statements of transactions.
        setup: the files and versions that were tested. None if they were not recorded.
        secrets: the secrets of the set-up that the logs or the history repeat.
        repeats: what later runs have shown about the violation.
        repeats_beside: the same for the findings beside the headline, by their ids.
        crash: the crashes that the violation needs, if a search of crash states has found it.
        unused_disks: whether no tested service has written to its data folder. It is not stored.
        addresses: those at which the nodes reach each other. Earlier versions did not store them.
        read_logs: reads as much of each log as a report can hold, around a run time.
        read_copies: reads :attr:`copies` when they are first needed.
    """

    folder: Path
    plan: Plan | None
    started_utc: str
    history: History
    faults: tuple[FaultRecord, ...]
    results: tuple[CheckResult, ...]
    ending: Ending
    duration_ns: int
    load_ns: tuple[int, int] = (0, 0)
    roles: tuple[RoleSpan, ...] = ()
    clocks: Mapping[str, tuple[tuple[int, int], ...]] = field(default_factory=dict)
    logs: Mapping[str, str] = field(default_factory=dict)
    wall_ns: int | None = None
    noticed: Noticed | None = None
    digest: str = ""
    model: str | None = None
    phases: tuple[PhaseSpan, ...] = ()
    interrupted: bool = False
    machine_clocks: Mapping[str, MachineClock] = field(default_factory=dict)
    explanation: Explanation | None = None
    traces: Mapping[str, Path] = field(default_factory=dict)
    origin_ns: int = 0
    settings: Settings | None = None
    check_options: Mapping[str, str] = field(default_factory=dict)
    limits: Limits = field(default_factory=Limits, compare=False)
    missing: dict[str, str] = field(default_factory=dict, compare=False)
    transcripts: Transcripts | None = field(default=None, compare=False, repr=False)
    setup: Setup | None = field(default=None, kw_only=True, repr=False)
    secrets: tuple[str, ...] = field(default=(), kw_only=True, repr=False)
    merged: tuple[Path, ...] = field(default=(), kw_only=True, repr=False)
    repeats: Repeats = field(default_factory=Repeats, kw_only=True)
    repeats_beside: Mapping[str, Repeats] = field(default_factory=dict, kw_only=True, repr=False)
    crash: StoredCrash | None = field(default=None, kw_only=True, repr=False)
    unused_disks: bool = field(default=False, kw_only=True, compare=False, repr=False)
    addresses: Mapping[str, str] = field(default_factory=dict, kw_only=True, repr=False)
    read_logs: LogReader | None = field(default=None, kw_only=True, compare=False, repr=False)
    read_copies: CopiesReader | None = field(default=None, kw_only=True, compare=False, repr=False)

    def about(self, finding: Finding) -> RunRecord:
        """The run as the page of a further finding shows it. Other findings change nothing.

        Never store the ending of the result, because it has another headline.
        """
        if finding not in self.ending.beside:
            return self
        repeats = self.repeats_beside.get(finding.id, Repeats(finding=finding.id))
        ending = self.ending.about(finding)
        return replace(self, ending=ending, repeats=repeats, explanation=None, noticed=None)

    def about_check(self, check: str) -> RunRecord:
        """The run as the page of a check's first finding shows it. Without one, it is unchanged.

        The finding in the headline comes first.
        """
        for finding in (self.ending.own, *self.ending.beside):
            if finding and finding.witness.check == check:
                return self.about(finding)
        return self

    @property
    def copies(self) -> Copies | None:
        """The copies of the acknowledged writes. None if the run did not look for them."""
        return self.read_copies() if self.read_copies else None

    @property
    def extras(self) -> Extras:
        """Makes the causes, scripts, pictures and pages of this run, each within a budget."""
        return Extras(self.limits, len(self.history), self.missing)

    @property
    def ordinary_faults(self) -> tuple[FaultRecord, ...]:
        """The faults, in which the parts of a walk stand for the faults that they resemble."""
        return ordinary_faults(self.faults)

    @property
    def not_shown(self) -> tuple[str, ...]:
        """A sentence for each extra that the checks or the reports had to leave out."""
        of_checks: list[str] = []
        for result in self.results:
            sentences = result.figures.get(NOT_SHOWN)
            if isinstance(sentences, tuple):
                of_checks.extend(map(str, sentences))
        return (*of_checks, *self.missing.values())

    @property
    def uncertainty_ns(self) -> int:
        """Events of different machines that are closer than this may be in the wrong order."""
        return uncertainty_ns(self.machine_clocks)
