"""The report of a run as data. HTML, JUnit, console and annotations are views of it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from pathlib import Path

from harness.analysis.dead_servers import dead_since
from harness.analysis.operation_context import (
    circumstances,
    culprit_of,
    end_of,
    restarted_by,
    write_of,
)
from harness.analysis.power_losses import undone_words
from harness.columns.selections import between, called_during, of_form
from harness.core.aims import takes_turns
from harness.core.effects import Effect
from harness.core.faults import FaultRecord
from harness.core.features import PublishedBug
from harness.core.findings import Severity, kind_of
from harness.core.isolation import ISOLATION_LEVELS
from harness.core.nemeses.names import FaultName
from harness.core.operations import History, Operation
from harness.core.plan import Plan
from harness.core.results.causes import EXITS, UNKNOWN, Cause, sentence_about
from harness.core.results.finding_files import file_of
from harness.core.results.findings import Finding, leading_violation
from harness.core.results.outcome import RunOutcome
from harness.core.results.reduction import Reduction
from harness.core.results.settings import Settings
from harness.core.run import RunRecord
from harness.core.units import show_ms
from harness.core.verdict import Anomaly, CheckResult, Verdict
from harness.core.walks import story_of, walks_of
from harness.privacy.public import public_record
from harness.reports import findings
from harness.reports.commands import Command, commands_for
from harness.reports.copies import FollowedWrite
from harness.reports.counterexample import (
    MOST_DRAWN,
    Counterexample,
    ShownOperation,
    counterexample_of,
)
from harness.reports.curve import Curve
from harness.reports.evidence import Evidence, evidence_of
from harness.reports.figures import is_mismatch
from harness.reports.findings import published_bug
from harness.reports.isolation import Isolation, Proof, isolation_of
from harness.reports.node_states import with_deaths
from harness.reports.step_facts import Facts, facts_of
from harness.reports.story import Story
from harness.reports.waits import wait_words, without_waits
from harness.reports.words import (
    cause_label,
    clean,
    count,
    counted,
    joined,
    noticed_words,
    outcome_style,
    path_words,
    shorten,
)

REPORT_FILE, ISSUE_FILE, JUNIT_FILE = "report.html", "issue.md", "junit.xml"
"""The names of the page and of the bug report in the folder of a run."""
UNCLEAR = "The cause is not clear."


@dataclass(frozen=True, slots=True)
class Counts:
    """The number of operations with each outcome. ``mismatches`` are among those that failed."""

    ok: int = 0
    fail: int = 0
    info: int = 0
    mismatches: int = 0

    @property
    def failed_words(self) -> str:
        """For example: ``24 failed (9 by a normal compare-and-set mismatch)``."""
        harmless = (
            f" ({count(self.mismatches)} by a normal compare-and-set mismatch)"
            if self.mismatches
            else ""
        )
        return f"{count(self.fail)} failed{harmless}"

    @property
    def total(self) -> int:
        """The number of all operations."""
        return self.ok + self.fail + self.info

    def words(self) -> str:
        """The counts as text: ``3,163 operations: 3,081 ok, 24 failed, 58 unknown``."""
        return (
            f"{counted(self.total, 'operation')}: {count(self.ok)} ok, "
            f"{self.failed_words}, {count(self.info)} unknown"
        )


@dataclass(frozen=True, slots=True)
class FaultView:
    """A fault as the report shows it.

    ``during`` counts the calls while the fault was in full force, without those that succeeded
    only later. The headline of a passed run counts in the same way.
    """

    record: FaultRecord
    during: Counts


@dataclass(frozen=True, slots=True)
class Report:
    """The content of a report on a run or a recorded history. All views show it.

    Attributes:
        headline: the most severe violation. If there is none, how the run ended.
        causes: likely causes of the violation; empty if they are not clear.
        notes: other sentences below the headline.
        commands: commands that the reader can run next.
        tested: the number of operations that were called during faults that took effect.
        anomaly: the violation in the headline.
        failed_check: the result of the check that found this violation.
        others: the other violations.
        counterexample: the operations that prove the violation. None if the violation is not about
            operations of clients, or is about transactions.
        isolation: the levels and proofs, if the history consists of transactions.
        curve: when the violation became inevitable, if ``harness explain`` was run.
        settings: the name and the value of each setting of the clients.
        unknown_settings: why ``settings()`` gave no result. Empty if it did, or does not exist.
        story: the steps of a walk.
        followed: the write of the proof, if its copies were counted.
        lost: the write of the proof, if only the final reads have shown a loss.
        dead_ns: since when the server has been dead, if the violation is that it does not start.
        facts: what the nodes did in the steps of a walk with a violation.
        evidence: the facts that each view states first.
        wait_words: explains the durations in the headline of a search of crash states.
    """

    record: RunRecord
    headline: str
    causes: tuple[str, ...]
    notes: tuple[str, ...]
    commands: tuple[Command, ...]
    counts: Counts
    faults: tuple[FaultView, ...]
    tested: int
    failed_check: CheckResult | None
    anomaly: Anomaly | None
    others: tuple[Anomaly, ...]
    counterexample: Counterexample | None
    isolation: Isolation | None = None
    curve: Curve | None = None
    settings: tuple[tuple[str, str], ...] = ()
    unknown_settings: str = ""
    story: Story | None = None
    followed: FollowedWrite | None = None
    lost: Operation | None = None
    dead_ns: int | None = None
    facts: Facts = field(default_factory=dict)
    wait_words: str = ""
    evidence: Evidence = field(default_factory=Evidence)

    @property
    def drawn_actors(self) -> Sequence[ShownOperation]:
        """The operations in the picture of the counterexample. Empty without a picture."""
        return self.counterexample.actors if self.counterexample and self.drawn else ()

    @property
    def next_step(self) -> Command | None:
        """The command that helps most. None if there are no commands."""
        return next((it for it in self.commands if it.is_next), None)

    @property
    def finding(self) -> Finding | None:
        """The finding of the violation in the headline. None in verdicts of older versions."""
        return self.record.ending.own

    @property
    def reduction(self) -> Reduction | None:
        """What the reduction of a walk has found. A reduced run has its own steps here."""
        return self.record.repeats.reduction if self.anomaly else None

    @property
    def has_small_run(self) -> bool:
        """Whether the cause is that of :attr:`reduction`, and :attr:`causes` only add to it."""
        return _small_run(self.record) is not None

    @property
    def cause_label(self) -> str:
        """The words before the cause, which say whether it was tested."""
        cause = self.record.ending.cause or Cause()
        is_guess = cause.id not in ("", EXITS) and not (self.finding and self.finding.is_tested)
        if self.reduction and self.reduction.guess in cause.evidence:
            is_guess = False  # The reduced run states it.
        return "Also seen" if self.has_small_run and not is_guess else cause_label(self.finding)

    @property
    def short_cause(self) -> str:
        """The cause for summaries. :attr:`causes` may have further sentences.

        This is the finding's cause. If that is empty, or the evidence or a reduced run states it,
        all :attr:`causes` take its place.
        """
        own = clean(self.finding.cause) if self.finding and not self.has_small_run else ""
        return " ".join(self.causes) if own in self.evidence.actor else own

    @property
    def others_found(self) -> tuple[Finding, ...]:
        """The findings that are not in the headline."""
        return tuple(one for one in self.record.ending.findings if one is not self.finding)

    @property
    def further(self) -> tuple[str, ...]:
        """A text for each of :attr:`others_found`, with its cause and its folder."""
        return tuple(
            f"{'Not accepted' if one in self.not_accepted else 'Also found'}: "
            + findings.further_words(one)
            for one in self.others_found
        )

    @property
    def not_accepted(self) -> tuple[Finding, ...]:
        """The findings that fail the run, if the one in the headline is accepted."""
        others = self.others_found if self.finding and self.finding.accepted else ()
        return tuple(one for one in others if not one.accepted)

    @property
    def absent(self) -> tuple[str, ...]:
        """A text for each accepted finding that did not show."""
        return tuple(findings.absent_words(one, "this run") for one in self.record.ending.absent)

    @property
    def style(self) -> tuple[str, str, str]:
        """The mark, title and colour of the outcome, in which accepted findings do not count."""
        return outcome_style(self.record.ending.shown_word)

    @property
    def proof(self) -> Proof | None:
        """The most severe violation that transactions prove."""
        return self.isolation.proofs[0] if self.isolation and self.isolation.proofs else None

    @property
    def level_line(self) -> str:
        """What the check of an isolation level has found, without what the headline says."""
        levels = self.isolation
        if levels is None or levels.result.reason[1:] in self.headline:
            return ""
        return levels.line_below(self.headline if self.anomaly else "")

    @property
    def outcome(self) -> RunOutcome:
        """How the run ended."""
        return self.record.ending.outcome

    @property
    def drawn(self) -> bool:
        """Whether the counterexample is small enough for a picture."""
        return self.counterexample is not None and len(self.counterexample.actors) <= MOST_DRAWN

    @property
    def violation_ns(self) -> int | None:
        """When the violation first showed, in run nanoseconds."""
        return None if self.anomaly is None else self.anomaly.at_ns

    @property
    def marked_ns(self) -> int | None:
        """Where the plots have their red line.

        A server's death or a lost write takes the place of the violation, because nothing of
        interest happens at a final read.
        """
        if self.dead_ns is not None:
            return self.dead_ns
        return end_of(self.lost) if self.lost else self.violation_ns

    @property
    def write_words(self) -> str:
        """Says what became of the write of the proof. Empty unless the traces show its copies.

        If the copies were counted on the disks, the cause already says this.
        """
        if not (self.followed and self.followed.is_from_traces):
            return ""
        cause = self.record.ending.cause
        called_ns = self.followed.counted.operation.start
        is_earlier = self.causes and cause and cause.at_ns is not None and cause.at_ns < called_ns
        note = " The cause describes a moment before this write." if is_earlier else ""
        return self.followed.words + note

    @property
    def confirmed_ns(self) -> int | None:
        """When the culprit ended, if it was called after the first sign of the violation.

        For example, a final read can confirm an earlier loss. Otherwise the result is None.
        """
        actors = self.counterexample.actors if self.counterexample else ()
        culprit = next((actor.operation for actor in actors if actor.culprit), None)
        if culprit is None or self.violation_ns is None or culprit.start <= self.violation_ns:
            return None
        return culprit.end or culprit.start

    @property
    def trace(self) -> str:
        """The records in a node's trace that lead to the cause. Empty if there are none."""
        cause = self.record.ending.cause
        return clean(cause.trace) if cause and self.anomaly else ""

    @property
    def published(self) -> PublishedBug | None:
        """The published bug that explains the violation, if there is one."""
        return published_bug(self.record.ending.cause) if self.anomaly else None


def build(run: RunRecord | Report) -> Report:
    """Creates the report of a run, without secrets. A report is returned unchanged."""
    if isinstance(run, Report):
        return run
    waited = wait_words(run)
    run = with_deaths(without_waits(public_record(run)))
    # The facts of the steps and the list of events need the same lines.
    run = replace(run, read_logs=run.read_logs and cache(run.read_logs))
    failed_check, anomaly, others = _pick(run.results, run.ending.own)
    operations = run.history.operations
    faults = _listed_faults(run)
    effective = [_without_healing(fault) for fault in faults if fault.had_any_effect]
    attempt = run.extras.attempt
    evidence = Evidence()
    if anomaly:
        harm = run.ending.own.harm if run.ending.own else None
        evidence = attempt("evidence", lambda: evidence_of(run, anomaly, harm), evidence)
    causes = _causes(run, evidence) if anomaly else ()
    commands = commands_for(run, has_cause=bool(causes))
    settings, unknown_settings = _settings(run)
    curve = example = followed = lost = None
    if anomaly:
        example = attempt("counterexample", lambda: counterexample_of(run, anomaly), None)
        followed = attempt("story of the write", lambda: FollowedWrite.of(run, anomaly), None)
        lost = _lost_unnoticed(run, anomaly)
    # After a check with a weaker promise, the run may have no violation to explain.
    if (explanation := run.explanation) and anomaly:
        curve = attempt("probability over time", lambda: Curve.of(explanation, run, anomaly), None)
    report = Report(
        record=run,
        headline=shorten(run.ending.sentence),
        causes=causes,
        notes=attempt("text below the headline", lambda: _notes(run, anomaly, causes), ()),
        commands=commands,
        counts=Counts(*run.history.outcomes(), len(of_form(operations, is_mismatch))),
        faults=tuple(FaultView(fault, _counts_during(operations, fault)) for fault in faults),
        tested=len(called_during(operations, effective)),
        failed_check=failed_check,
        anomaly=anomaly,
        others=others,
        counterexample=example,
        isolation=attempt("proof by transactions", lambda: isolation_of(run), None),
        curve=curve,
        settings=settings,
        unknown_settings=unknown_settings,
        story=attempt("story of the walk", lambda: Story.of(run, anomaly), None),
        followed=followed,
        lost=lost,
        dead_ns=dead_since(run, anomaly) if anomaly else None,
        wait_words=waited if anomaly else "",
        evidence=evidence,
    )
    if not (anomaly and (story := report.story)):
        return report
    focus_ns = report.marked_ns or run.duration_ns
    facts: Facts = attempt("list of each step's facts", lambda: facts_of(run, story, focus_ns), {})
    return replace(report, facts=facts)


def _small_run(record: RunRecord) -> Reduction | None:
    reduction = record.repeats.reduction
    return reduction if reduction and not reduction.obstacle else None


def _without_healing(fault: FaultRecord) -> FaultRecord:
    return replace(fault, ended_ns=fault.full_until_ns)


def _counts_during(operations: Sequence[Operation], fault: FaultRecord) -> Counts:
    """Counts the calls during a fault's full force. Those that succeed later are left out."""
    called = called_during(operations, [_without_healing(fault)])
    until_ns = fault.full_until_ns
    answered = called if until_ns is None else between(called, "end", high=until_ns - 1)
    ok, _, _ = History(answered).outcomes()
    _, fail, info = History(called).outcomes()
    return Counts(ok, fail, info)


def _lost_unnoticed(record: RunRecord, anomaly: Anomaly) -> Operation | None:
    """The write of the proof of a loss, if no answer during the load has shown this loss."""
    is_loss = kind_of(anomaly.kind).severity <= Severity.DIFFERENT
    _, load_end_ns = record.load_ns
    is_after_load = 0 < load_end_ns <= (anomaly.at_ns or 0)
    return write_of(record, anomaly) if is_loss and is_after_load and not record.crash else None


def _needed_faults(record: RunRecord) -> tuple[str, ...]:
    """Names the faults that were needed to cause the violation. Empty if they are not known."""
    needed = [it for it in record.faults if it.id in record.ending.needed]
    plain = [it for it in needed if it.id in record.ending.plain_restarts]
    names = joined(tuple(f"{it.kind} {it.id}" for it in needed if it not in plain), "or")
    found = [f"Without {names}, this does not happen."] if len(plain) < len(needed) else []
    for fault in plain:
        nodes = joined(restarted_by(record, fault), "and")
        found.append(
            f"Any restart of {nodes} is enough: this also happens with a plain kill in place of "
            f"{fault.kind} {fault.id}, but not without a restart."
        )
    return tuple(map(clean, found))


def run_name(record: RunRecord) -> str:
    """The title of a run, or the path of a recorded history.

    For example: ``raft · register · partition,kill · docker · seed 7312946``.
    """
    plan = record.plan
    if plan is None:
        return clean(path_words(record.folder))
    parts = [
        plan.spec.target,
        plan.spec.workload_name,
        ",".join(plan.spec.asked_nemeses) or "no faults",
    ]
    return clean(" · ".join([*parts, plan.runtime, f"seed {plan.spec.seed}"]))


def report_path(record: RunRecord) -> Path | None:
    """The path of a run's report. None for a recorded history, which has no run folder."""
    return (
        None if record.plan is None else record.folder / file_of(REPORT_FILE, record.ending.focus)
    )


def fault_summary(record: RunRecord) -> tuple[str, str]:
    """The number of faults, and how many took effect and were undone.

    For example: ``5 faults`` and ``all took effect, 4 undone``. A walk is counted in steps.
    """
    number, results = _counted_faults(record.ordinary_faults)
    if not (story := story_of(record.faults)):
        return number, results
    faults = ", ".join(filter(None, (number.lower(), results)))
    return counted(len(story), "step"), faults


def _counted_faults(faults: Sequence[FaultRecord]) -> tuple[str, str]:
    """The two texts of :func:`fault_summary` for a run without a walk."""
    if not faults:
        return "No faults", ""
    effective = sum(fault.had_any_effect for fault in faults)
    undone = sum(fault.healed.holds for fault in faults)
    if len(faults) == 1:
        if faults[0].only_killed:
            effect = "only a kill"
        elif effective:
            effect = "took effect"
        elif faults[0].is_unchecked:
            effect = "not checked"
        else:
            effect = "no effect"
        return "1 fault", f"{effect}, {'' if undone else 'not '}undone"

    def amount(number: int) -> str:
        return "all" if number == len(faults) else str(number)

    results = f"{amount(effective)} took effect, {amount(undone)} undone"
    return counted(len(faults), "fault"), results


def clock_words(record: RunRecord) -> str:
    """States the error of times that come from other machines. Empty if there are none."""
    if not record.machine_clocks:
        return ""
    return (
        "Times from the nodes' machines were converted to the harness's clock. Events that are "
        f"less than {show_ms(record.uncertainty_ns)} apart may appear in the wrong order."
    )


def strengths(record: RunRecord) -> tuple[str, ...]:
    """Sentences about the strongest consistency level that the history satisfies.

    A second sentence describes a violation of the next stronger level, unless the report already
    shows this violation. The result is empty if no satisfied level is known.
    """
    found: list[str] = []
    for result in (it for it in record.results if it.checker not in ISOLATION_LEVELS):
        if result.strength is not None and Verdict.VALID in result.strength.levels.values():
            found.append(result.strength.sentence)
            why = result.strength.anomaly
            if why is not None and why.operations not in [it.operations for it in result.anomalies]:
                found.append(why.sentence)
    return tuple(found)


def _listed_faults(run: RunRecord) -> list[FaultRecord]:
    """The faults for the report's list. A walk itself is listed only if it is not proven.

    If a violation has stopped the load, no walk is listed, because the stop has cut it short.
    """
    is_stopped = run.noticed is not None and run.noticed.stopped
    walks = [walk for walk in walks_of(run.faults) if not (walk.proven or is_stopped)]
    return [*walks, *run.ordinary_faults]


def _causes(run: RunRecord, evidence: Evidence) -> tuple[str, ...]:
    """The sentences about the cause, without those that the evidence or the reduction states."""
    cause = run.ending.cause or Cause()
    sentences = [words for words in cause.evidence if clean(words) not in evidence.actor]
    if not sentences and (general := sentence_about(cause.id)):
        sentences = [general]
    if small := _small_run(run):
        sync = small.missing_sync.words if small.missing_sync else ""
        rest = [words.removeprefix(f"{UNKNOWN} ").removeprefix(small.guess) for words in sentences]
        sentences = [words.strip() for words in rest if words not in ("", sync)]
    return (*map(clean, sentences), *_needed_faults(run))


def _pick(
    results: tuple[CheckResult, ...], own: Finding | None
) -> tuple[CheckResult | None, Anomaly | None, tuple[Anomaly, ...]]:
    """Selects the violation for the headline. Returns its check, the violation, and the others.

    The others do not include violations with the same sentence as the headline.
    """
    invalid = [result for result in results if result.verdict is Verdict.INVALID]
    shown = leading_violation(own, invalid)
    if shown is None:
        return (invalid[0] if invalid else None), None, ()
    check, headline = shown
    anomalies = (anomaly for result in invalid for anomaly in result.anomalies)
    others = tuple(anomaly for anomaly in anomalies if anomaly.sentence != headline.sentence)
    return check, headline, others


def _settings(record: RunRecord) -> tuple[tuple[tuple[str, str], ...], str]:
    """The settings of a run, and a sentence that says why some or all are unknown."""
    settings = record.settings or Settings()
    values = tuple((clean(name), clean(text)) for name, text in settings.values.items())
    return values, clean(settings.error)


def _left_out(record: RunRecord) -> list[str]:
    """A sentence about planned faults for which there was no time, if there are any."""
    if record.plan and takes_turns(record.plan.spec):
        return _left_out_of_services(record.plan, record)
    if record.plan and record.plan.spec.optional:
        return _left_out_of_all(record.plan.spec.optional, record)
    schedule = record.plan.schedule if record.plan and record.plan.adapts else ()
    planned = sum(not step.fault.only_if for step in schedule)
    if planned <= len(record.faults):
        return []
    number = f"{planned - len(record.faults)} of {planned} planned faults"
    return [f"There was no time for {number}. Raise --time-limit."]


def _left_out_of_services(plan: Plan, record: RunRecord) -> list[str]:
    """A sentence about the faults that never took effect in a run in which services take turns.

    A conditional fault that was skipped does not count, because it had nothing to test.
    """
    took_effect = {fault.id: fault.took_effect.holds for fault in record.faults}
    names = {step.id: FaultName(step.fault.kind, None, step.fault.aim) for step in plan.schedule}
    due = [step.id for step in plan.schedule if step.id in took_effect or not step.fault.only_if]
    effective = {names[step] for step in due if took_effect.get(step)}
    missed = {names[step] for step in due} - effective
    words = ", ".join(sorted(str(name) for name in missed))
    return [f"Faults without time or effect include {words}. Raise --time-limit."] if missed else []


def _left_out_of_all(optional: tuple[str, ...], record: RunRecord) -> list[str]:
    """Sentences about the nemeses of ``all`` that have tested nothing."""
    tried = {it.kind for it in record.faults if not it.is_too_late}
    in_vain = sorted(tried - {it.kind for it in record.faults if it.had_any_effect})
    names = ", ".join(in_vain)
    found = [f"These nemeses had no effect: {names}."] if in_vain else []
    if late := ", ".join(it for it in optional if it not in tried):
        found.append(f"There was no time for {late}. Raise --time-limit, or name them.")
    return found


def short_remarks(record: RunRecord) -> list[str]:
    """The remarks with short lists of files. JSON has the whole lists."""
    remarks = [*record.ending.own_remarks]
    kinds = Effect.POWER_LOST, Effect.FIRST_START_LOST
    spans = (span for fault in record.faults for span in fault.spans(*kinds) if span.detail)
    for span in sorted(spans, key=lambda span: -len(span.detail)):  # One list may begin another.
        remarks = [remark.replace(span.detail, undone_words(span)) for remark in remarks]
    return remarks


def _notes(
    record: RunRecord,
    anomaly: Anomaly | None,
    found_causes: tuple[str, ...],
) -> tuple[str, ...]:
    """The texts below the headline."""
    match record.ending.outcome:
        case RunOutcome.BROKEN:
            notes = list(_violation_notes(record, anomaly, has_cause=bool(found_causes)))
        case RunOutcome.PASSED:
            notes = [*strengths(record), *_left_out(record)]
            if record.plan:
                notes.append("One run cannot prove correctness. Try other faults, rates and seeds.")
        case RunOutcome.INCONCLUSIVE:
            ending = record.ending
            further = [one for one in ending.adequacy.reasons if one not in ending.sentence]
            notes = [f"Also, {clean(reason)}." for reason in further]
            if record.plan:
                notes.append("This run does not show whether the system is correct.")
        case _:
            notes = []
    remarks = map(clean, (*findings.doubt_words(record.ending), *short_remarks(record)))
    return (*(it for it in remarks if it not in " ".join(found_causes)), *notes)


def _violation_notes(
    record: RunRecord, anomaly: Anomaly | None, *, has_cause: bool
) -> Iterator[str]:
    """The texts below the headline of a run with a violation."""
    plan = record.plan
    if anomaly and not (has_cause or plan) and _may_depend_on_node(anomaly):
        yield from map(clean, circumstances(record, culprit_of(record, anomaly)))
    if anomaly and anomaly.moments and record.machine_clocks:
        yield clock_words(record)
    if not record.ending.focus:
        yield from strengths(record)
    if record.noticed is not None:
        yield noticed_words(record.noticed)
    if anomaly and not has_cause and _needs_cause(record, anomaly):
        yield UNCLEAR
    if plan and plan.promise:
        yield clean(f"{plan.spec.target} promises {plan.promise}.")
    if unread := record.ending.adequacy.unread:
        yield f"{unread}."


def _may_depend_on_node(anomaly: Anomaly) -> bool:
    """Lost or wrong data is the same on all nodes. Of several transactions, none is the culprit."""
    return not anomaly.transactions and kind_of(anomaly.kind).severity >= Severity.OLD


def _needs_cause(record: RunRecord, anomaly: Anomaly) -> bool:
    """Whether readers will miss a cause. Without faults, transactions explain themselves."""
    cause = record.ending.cause or Cause()
    if record.plan is None or cause.id or _small_run(record):
        return False
    return not anomaly.transactions or bool(record.faults)
