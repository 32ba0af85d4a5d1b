"""Results of many runs: summaries, shares with confidence intervals, scores and suites."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from statistics import median

from harness.core.plan import RunSpec
from harness.core.results.findings import Absent, Finding, doubt_as_finding
from harness.core.results.outcome import ACCEPTED, FAILED_TO_RUN, RunOutcome, decide
from harness.core.results.reduction import Reduction
from harness.core.run import Ending
from harness.core.verdict import Doubt, ExitCode, worst_exit
from harness.core.walks import Tally
from harness.suite_results.checklist import Checklist
from harness.suite_results.figures import Measured, Outages, RunFigures, outages_by_fault
from harness.suite_results.novelty import Novelty, Origin, Tested

WITH_VERDICT = RunOutcome.PASSED.word, RunOutcome.BROKEN.word, ACCEPTED
"""The outcomes of conclusive runs."""

Z95 = 1.959963984540054
"""The 97.5th percentile of the standard normal distribution, for two-sided 95 % intervals."""


@dataclass(frozen=True, slots=True)
class RunSummary:
    """The result of one run of a series.

    Attributes:
        spec: the options of the run, including the seed.
        word, exit_code, sentence: how the run ended (:class:`harness.core.run.Ending`).
        found_by: the checks that found a violation.
        found_ns: when the violation was certain, in nanoseconds since the start of the load. None
            without a violation.
        outside: whether a violation was found by a check that needs no traces of the nodes.
        interrupted: whether the user ended the run.
        virtual_s: how long the run lasted. For a simulation, this is simulated time.
        wall_s: how long the run and its checks took in reality. For a simulation, this is processor
            time.
        digest: a hash over all recorded data.
        limits: the name of each internal limit of the target, and whether the run reached it
            (:class:`harness.core.protocols.HasLimits`).
        kind: for a violation, the check that found the first one, and the most severe finding of
            this check. For other failures, the outcome. Empty if the run passed.
        symptom: the most severe finding of all checks. Empty without a violation.
        cause: the likely cause of the violation (:mod:`.results.causes`). Empty if it is
            unknown. Only suites determine it.
        shape: the kinds of faults that are enough to cause the failure. Empty if they were not
            determined.
        before: the problem of this machine that made an earlier attempt fail, so that the run was
            repeated. Empty if the run was not repeated.
        packed: the packed folder of the run (:func:`harness.store.results.pack`). Empty if it is
            not needed.
        faults: the nemesis of each fault that took effect.
        operations: the number of successful operations.
        only_read: whether all of them were reads. Only suites determine it.
        diskless: whether the run has proven that all data folders are unused. Only suites do this.
        overloaded: whether the machine was so busy that the run may have suffered.
        cut: the phase in which the budget ended, if this has cost the run its verdict.
        full_disk: the path that could not be written because the disk was full. Else empty.
        folder: the folder of the run, if it stays.
        output, json: what such a run would print, without and with ``--json``.
        points: the visits to fault points, by their kind and name. Only suites determine them.
        tally: what the run's walk has learnt, if it has one. Only suites determine it.
        checks: the name, the promise and the result of each check. Only suites determine them.
        findings: those of its violations, accepted or not.
        evidence: by the id of each finding, the sentences that its report states first. Only suites
            determine them, because they may not keep the run.
        judged: the run's ending, if the user's file has accepted some of its findings or doubts.
        doubt: its first open doubt, unless a violation decides. Only suites determine it.
        lacks_writes: whether reads were served, and many writes have all failed.
        otherwise: the exit code of an undecided run without its doubts, if each check has run.
        figures: what the run went through. Only suites determine them.
    """

    spec: RunSpec
    word: str
    exit_code: ExitCode
    sentence: str
    found_by: tuple[str, ...] = ()
    found_ns: int | None = None
    virtual_s: float = 0.0
    wall_s: float = 0.0
    digest: str = ""
    outside: bool = False
    interrupted: bool = False
    limits: Mapping[str, bool] = field(default_factory=dict)
    kind: str = ""
    symptom: str = ""
    cause: str = ""
    shape: str = ""
    before: str = ""
    packed: bytes = b""
    faults: tuple[str, ...] = field(default=(), kw_only=True)
    operations: int = field(default=0, kw_only=True)
    only_read: bool = field(default=False, kw_only=True)
    diskless: bool = field(default=False, kw_only=True)
    overloaded: bool = field(default=False, kw_only=True)
    cut: str = field(default="", kw_only=True)
    full_disk: str = field(default="", kw_only=True)
    folder: Path | None = field(default=None, kw_only=True)
    output: str = field(default="", kw_only=True)
    json: str = field(default="", kw_only=True)
    points: Mapping[str, Mapping[str, int]] = field(default_factory=dict, kw_only=True)
    checks: tuple[tuple[str, str, str], ...] = field(default=(), kw_only=True)
    tally: Tally | None = field(default=None, kw_only=True)
    findings: tuple[Finding, ...] = field(default=(), kw_only=True)
    evidence: Mapping[str, tuple[str, ...]] = field(default_factory=dict, kw_only=True)
    judged: Ending | None = field(default=None, kw_only=True)
    doubt: Doubt | None = field(default=None, kw_only=True)
    lacks_writes: bool = field(default=False, kw_only=True)
    otherwise: ExitCode | None = field(default=None, kw_only=True)
    figures: RunFigures | None = field(default=None, kw_only=True)

    @property
    def accepted(self) -> tuple[Finding, ...]:
        """The findings that the user has accepted."""
        doubts = map(doubt_as_finding, self.judged.doubts if self.judged else ())
        return tuple(one for one in (*self.findings, *doubts) if one.accepted)

    @property
    def unaccepted(self) -> tuple[Finding, ...]:
        """The findings that fail a suite. Without a violation, this may be an open doubt."""
        if self.doubt and self.exit_code is ExitCode.UNKNOWN:
            return (doubt_as_finding(self.doubt),)
        return tuple(one for one in self.findings if not one.accepted)

    @property
    def is_accepted(self) -> bool:
        """Whether the run has findings, and the user has accepted all of them."""
        return self.judged is not None and self.judged.is_accepted

    def without_accepted(self) -> RunSummary:
        """The run as it counts for a series: without its violation, if the user has accepted it."""
        if not (self.judged and self.judged.is_accepted):
            return self
        code = self.judged.command_exit_code
        word = self.judged.shown_word
        return replace(
            self,
            word=word,
            exit_code=code,
            sentence=self.judged.obstacle or self.sentence,
            found_by=(),
            found_ns=None,
            kind=word if code else "",
            symptom="",
            cause="",
            shape="",
        )

    @property
    def is_lost(self) -> bool:
        """Whether a full disk has cost the run its verdict."""
        return bool(self.full_disk) and self.exit_code is ExitCode.ENVIRONMENT


@dataclass(frozen=True, slots=True)
class Share:
    """The share of runs that had a certain result: ``found`` of ``tried`` runs.

    Its confidence interval is Wilson's 95 % score interval (Wilson 1927).
    """

    found: int
    tried: int

    @property
    def interval(self) -> tuple[float, float]:
        """The bounds of the 95 % confidence interval, from 0 to 1."""
        n = self.tried
        z2 = Z95 * Z95
        if n == 0:
            return 0.0, 1.0
        share = self.found / n
        middle = (share + z2 / (2 * n)) / (1 + z2 / n)
        half = Z95 / (1 + z2 / n) * math.sqrt(share * (1 - share) / n + z2 / (4 * n * n))
        # At 0 and 1 the bounds are exact. This avoids rounding errors.
        low = 0.0 if self.found == 0 else max(0.0, middle - half)
        high = 1.0 if self.found == n else min(1.0, middle + half)
        return low, high

    def __str__(self) -> str:
        low, high = self.interval
        return f"{self.found}/{self.tried} ({low:.0%}–{high:.0%})"


def unreached(tried: Iterable[RunSummary]) -> str:
    """Names the target's internal limits that no run reached, in one line for reports.

    The behaviour of the target at these limits is untested. The line is empty if every limit was
    reached.
    """
    limits = [limit for run in tried for limit in run.limits.items()]
    reached = {name for name, was_reached in limits if was_reached}
    names = ", ".join(name for name in dict(limits) if name not in reached)
    return f"limits that no run reached: {names}" if names else ""


def share_found(tried: Sequence[RunSummary]) -> Share:
    """The share of runs that found a violation."""
    return Share(sum(item.exit_code is ExitCode.VIOLATION for item in tried), len(tried))


def cost_of_finding(tried: Sequence[RunSummary]) -> float | None:
    """How long it typically takes to find a violation with these runs, in wall seconds.

    If the runs are made one after the other, this is their total time up to the first violation. It
    depends on which run comes first. So the time is calculated for each possible first run, and the
    result is the median.

    None if no run found a violation.
    """
    if not any(item.exit_code is ExitCode.VIOLATION for item in tried):
        return None
    waits = []
    for first in range(len(tried)):
        wait = 0.0
        for offset in range(len(tried)):
            item = tried[(first + offset) % len(tried)]
            wait += item.wall_s
            if item.exit_code is ExitCode.VIOLATION:
                break
        waits.append(wait)
    return median(waits)


def time_to_violation(tried: Sequence[RunSummary]) -> float | None:
    """The median time from the start of the load until a violation was certain, in seconds.

    None if no run found a violation.
    """
    times = [item.found_ns / 1e9 for item in tried if item.found_ns is not None]
    return median(times) if times else None


@dataclass(frozen=True, slots=True)
class Score:
    """The runs that tested one seeded bug with the same mix of faults and the same workload.

    Each score is a row of the table of ``harness zoo``. ``bug`` is None for the control,
    which has no seeded bug.
    """

    bug: str | None
    nemeses: tuple[str, ...]
    workload: str
    runtime: str
    tried: tuple[RunSummary, ...]
    mix: str = ""
    """The name of the mix of faults, if it has one."""

    @property
    def share(self) -> Share:
        """The share of runs that found a violation."""
        return share_found(self.tried)

    @property
    def from_outside(self) -> Share:
        """The share of runs in which a check found a violation without the nodes' traces."""
        return Share(sum(item.outside for item in self.tried), len(self.tried))

    @property
    def found_by(self) -> dict[str, int]:
        """The number of runs in which each check found a violation, the highest number first."""
        counts = Counter(name for item in self.tried for name in item.found_by)
        return dict(sorted(counts.items(), key=lambda pair: (-pair[1], pair[0])))

    @property
    def first(self) -> RunSummary | None:
        """The first run that found a violation, or None. Its seed reproduces the violation."""
        return next((it for it in self.tried if it.exit_code is ExitCode.VIOLATION), None)

    @property
    def unsound(self) -> tuple[RunSummary, ...]:
        """The runs that neither passed nor found a violation, such as inconclusive ones."""
        fine = (ExitCode.VALID, ExitCode.VIOLATION)
        return tuple(item for item in self.tried if item.exit_code not in fine)


@dataclass(frozen=True, slots=True)
class Combination:
    """A combination of system, workload and faults that a suite tests in several runs.

    Attributes:
        spec: the options of the runs. Each run has its own seed instead of the seed in ``spec``.
        options: the options besides system, workload and faults, as text.
        planned: the number of runs to make.
        words: the number of finished runs for each outcome.
        seconds: the time that the runs with each outcome took together.
        faults, operations: how many took effect, and how many succeeded, in all its runs.
    """

    spec: RunSpec
    options: str = ""
    planned: int = 0
    words: Mapping[str, int] = field(default_factory=dict)
    seconds: Mapping[str, float] = field(default_factory=dict)
    faults: int = field(default=0, compare=False)
    operations: int = field(default=0, compare=False)

    @property
    def done(self) -> int:
        """The number of finished runs."""
        return sum(self.words.values())

    @property
    def conclusive(self) -> int:
        """The number of runs with a verdict."""
        return sum(self.words.get(word, 0) for word in WITH_VERDICT)

    @property
    def tested(self) -> bool:
        """Whether at least one run has a verdict."""
        return bool(self.conclusive)

    def __str__(self) -> str:
        parts = (self.spec.target, self.spec.workload, ",".join(self.spec.asked_nemeses) or "none")
        return " ".join((*parts, self.options)).strip()


@dataclass(frozen=True, slots=True)
class Example:
    """A run that the results of a suite show, such as the first run with a certain failure.

    ``folder`` is relative to the folder that contains all runs. It is empty if the run was not
    kept. ``beside`` is the id that the failure has in the run, if another one has the headline.
    """

    spec: RunSpec
    sentence: str
    folder: str = ""
    beside: str = ""
    evidence: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class SuiteFailure:
    """A failure that a suite found, in one run or in several.

    Attributes:
        system: the system under test.
        word: the outcome of the runs.
        cause: the id of the cause (:mod:`harness.core.results.causes`). Empty if it is unknown.
        symptoms: for each finding, the number of runs in which it was the most severe one.
        kind: the kind of the first run, see :class:`RunSummary`.
        shape: the most frequent shape of the runs, see :class:`RunSummary`.
        seen: the combinations in which the failure occurred, as positions in the suite.
        share: how many of the runs of these combinations had the failure.
        origin: when the failure began, in this suite or an earlier one.
        first: the earliest run of this suite with the worst harm. Runs with a folder are preferred.
        quickest: the run of this suite that found the failure in the shortest time.
        finding: its id, cause and harm, and whether it is accepted. None without a violation.
        shown: the findings of its runs. Those without a tested cause may have other ids.
        reduction: what the suite has made of a run. With a reduced run, ``first`` is that run.
        folders: those of its kept runs, in the order in which they suit as ``first``.
        has_rate: whether ``first`` was repeated, so that ``harness confirm`` can test a fix.
    """

    system: str
    word: str
    cause: str
    symptoms: Mapping[str, int]
    kind: str
    shape: str
    seen: tuple[int, ...]
    share: Share
    origin: Origin
    first: Example
    quickest: Example
    finding: Finding | None = None
    shown: tuple[Finding, ...] = ()
    reduction: Reduction | None = None
    folders: tuple[str, ...] = ()
    has_rate: bool = False

    @property
    def title(self) -> str:
        """The harm, for people. Empty without a violation."""
        return self.finding.title if self.finding else ""

    @property
    def doubt(self) -> Finding | None:
        """The open doubt of undecided runs."""
        return next((one for one in self.shown if one.doubt), None)

    @property
    def new(self) -> bool:
        """Whether a change of the code or of the options is the likely reason."""
        return self.origin.novelty in (Novelty.CHANGED, Novelty.UNCOMPARED)

    @property
    def since(self) -> str:
        """When the failure first occurred (UTC, ISO 8601)."""
        return self.origin.since

    @property
    def without(self) -> int:
        """The number of runs of the same combinations before the failure first occurred."""
        return self.origin.without


@dataclass(frozen=True, slots=True)
class AcceptedRuns:
    """An accepted finding that has shown in a suite.

    Attributes:
        seen: the combinations in which it has shown, as positions in the suite.
        first: the earliest run with it. Runs with a folder are preferred.
    """

    finding: Finding
    runs: int
    seen: tuple[int, ...]
    first: Example


@dataclass(frozen=True, slots=True)
class Covered:
    """What the conclusive runs of a suite have tested.

    Attributes:
        faults: for each nemesis, the number of faults that took effect.
        operations: the number of successful operations.
        hints: what could not be tested, each with what it needs.
    """

    faults: Mapping[str, int]
    operations: int
    hints: Sequence[str]


@dataclass(frozen=True, slots=True)
class Promise:
    """A promise that a suite has checked. ``words`` has the number of runs with each result."""

    system: str
    check: str
    description: str
    words: Mapping[str, int]

    @property
    def word(self) -> str:
        """Broken if one run broke it. Otherwise it holds if one run has confirmed it."""
        decisive = (word for word in ("invalid", ACCEPTED, "valid") if word in self.words)
        return next(decisive, min(self.words))


@dataclass(frozen=True, slots=True)
class Suite:
    """The results of a suite so far. ``ended`` is empty while the suite is running."""

    number: int
    began: str
    ended: str
    combinations: tuple[Combination, ...]
    failures: tuple[SuiteFailure, ...]
    again: tuple[Example, ...] = ()
    """The latest runs that were repeated because this machine had a problem.

    The ``sentence`` of each run describes the problem.
    """
    tested: Tested | None = None
    """The code that the suite tested. None if it is unknown."""
    covered: Covered | None = None
    """None unless the suite has chosen its own combinations."""
    points: Mapping[str, Share] = field(default_factory=dict)
    """For each kind of fault point, how many of the discovered ones were visited."""
    states: int = 0
    """The number of crash states that the searches have tried."""
    promises: tuple[Promise, ...] = ()
    """Broken ones come first."""
    accepted: tuple[AcceptedRuns, ...] = ()
    """They are not among the failures."""
    absent: tuple[Absent, ...] = ()
    """The accepted findings that did not show. They are not stored."""
    checklist: Checklist = field(default_factory=Checklist)
    measured: tuple[Measured, ...] = field(default=(), repr=False)
    """The runs with their figures."""
    measured_before: tuple[Measured, ...] = field(default=(), repr=False)
    """Those of the last earlier suite that has tested one of the same systems."""

    @property
    def outages(self) -> list[Outages]:
        """Those of all runs, also without a verdict, because an outage may be the reason."""
        return outages_by_fault(self.measured)

    @property
    def conclusive(self) -> int:
        """The number of runs with a verdict."""
        return sum(made.conclusive for made in self.combinations)

    @property
    def is_conclusive(self) -> bool:
        """Whether it has enough verdicts, and the needed rows of its checklist."""
        return self.has_verdicts and not self.checklist.lacking

    @property
    def has_verdicts(self) -> bool:
        """Whether each listed combination has a verdict, or else most of the chosen runs.

        Runs without faults cannot make up for those with faults.
        """
        if self.covered is None:
            return all(combination.tested for combination in self.combinations)
        with_faults = [combination for combination in self.combinations if combination.spec.nemeses]
        counted = with_faults or self.combinations
        conclusive = sum(combination.conclusive for combination in counted)
        done = sum(combination.done for combination in counted)
        return 2 * conclusive > done


def of_suite(suite: Suite, fail_on: Sequence[str]) -> ExitCode:
    """The exit code of a suite. An inconclusive run does not count, unless ``fail_on`` names it."""
    words = {word for combination in suite.combinations for word in combination.words}
    outcome = decide(
        violations=RunOutcome.BROKEN.word in words,
        doubts=RunOutcome.UNDECIDED.word in words,
        gaps=not suite.is_conclusive or words.intersection(fail_on),
    )
    error_codes = [error.exit_code for error in FAILED_TO_RUN if error.word in words]
    return worst_exit([outcome.exit_code, *error_codes])
