"""Finds the first commit that has the violation of a stored run.

One violation proves that a commit is bad. One passed run does not prove that it is good, because a
violation on real nodes does not occur in every run. So the bisection first measures how often the
violation repeats, and derives from that how many runs a good commit must pass.

The calculation assumes that the violation is equally frequent in all bad commits. If a commit lacks
the client or a plug-in, the user's current file is used.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import chdir
from dataclasses import dataclass, field, replace
from itertools import count
from math import prod
from pathlib import Path

from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.plan import VM, Plan, RunSpec
from harness.core.verdict import ExitCode
from harness.debug.bisect.git import Checkout, Mark
from harness.debug.bisect.trial import CannotTest, Trial, build, trial
from harness.debug.wanted import Wanted, violations, wanted_of
from harness.reports.words import counted, outcome, path_words
from harness.runs.permission import confirm
from harness.runs.plan.hosting import Hosting
from harness.runs.plan.moved_files import Move, start_folder
from harness.store import load_run
from harness.suite_results.campaign import Share

RISK = 0.01
"""The accepted chance that a bad commit passes all its runs."""

REPEATS = 5
"""The bad commit is tested until it has had this many violations."""
MEASURED_RUNS = 15
"""Its test also ends after this many runs without one."""

MOST_PASSES = 30
"""If a good commit had to pass more runs, the violation is too rare for a bisection."""

STEP_PASSES = 5
"""How many runs a good commit must pass in ``git bisect run``, where nothing is measured."""

RETRIES = 3
"""A commit is skipped after this number of runs without a result."""
_RETRIES_EACH = 2
"""It gets this many more for each run with a result."""


def chance_to_miss(repeats: Share, passes: int) -> float:
    """The chance that a bad commit passes ``passes`` runs in a row.

    This is Laplace's rule of succession, which allows for the small number of measured runs.
    """
    missed = repeats.tried - repeats.found
    return prod((missed + 1 + it) / (repeats.tried + 2 + it) for it in range(passes))


def passes_needed(repeats: Share) -> int:
    """The smallest number of runs that a bad commit passes with a chance of at most ``RISK``."""
    return next(it for it in count(1) if chance_to_miss(repeats, it) <= RISK)


@dataclass(frozen=True, slots=True)
class Tested:
    """The result for one commit.

    Attributes:
        share: the number of runs with the violation, and of runs with a result.
        decisive: the last run with the violation. If there is none, the last run.
    """

    commit: str
    title: str
    mark: Mark
    share: Share
    decisive: Trial


@dataclass(frozen=True, slots=True)
class Conclusion:
    """The result of a bisection.

    Attributes:
        suspects: the commits that can be the first bad one, oldest first.
        confidence: a lower bound for the chance that the first bad commit is among them.
    """

    exit_code: ExitCode
    lines: tuple[str, ...]
    suspects: tuple[str, ...] = ()
    confidence: float = 0.0


@dataclass(slots=True)
class Bisection:
    """Tests commits for the violation of a stored run.

    Attributes:
        wanted: the most severe finding of the stored run.
        home: the user's working tree.
        folder: where runs and builds start, relative to the top of a working tree.
        command: a shell command that builds a commit, or an empty text.
        say: gets lines about the progress.
    """

    plan: Plan
    wanted: Wanted
    home: Checkout
    folder: Path
    command: str
    out: Path
    say: Callable[[str], None]
    tested: dict[str, Tested] = field(default_factory=dict)
    _system: RunSpec | None = None

    @classmethod
    def of(cls, run: Path, command: str, out: Path, say: Callable[[str], None]) -> Bisection:
        """Prepares a bisection in the repository of the current folder.

        Raises:
            UsageError: there is no repository, or ``run`` is not a run with a violation.
        """
        home = Checkout.here()
        record = load_run(run)
        if not violations(record) or record.ending.exit_code is not ExitCode.VIOLATION:
            ended = outcome(record.ending.word)
            raise UsageError(f"{run}: The run has no violation ({ended}). Pass a run that has one.")
        if record.plan is None:
            raise UsageError(f"{run}: The run has no plan.json, so it cannot be repeated.")
        folder = start_folder(record.plan.spec, run, home.root)
        wanted = replace(wanted_of(record), varies=True)
        return cls(record.plan, wanted, home, folder, command, out, say)

    def confirm(self, *, yes: bool) -> None:
        """Asks now if the nodes are on other machines, because the runs have no terminal.

        Raises:
            UsageError: the user does not allow the runs.
        """
        spec = replace(self.plan.spec, runtime=self.plan.runtime)
        if spec.is_remote and not yes:
            move = Move(self.home.root, self.home.root, self.folder)
            with chdir(self.home.root / self.folder):
                hosting = Hosting(move.test(move.system(spec)))
                confirm(hosting.spec, hosting.remote, spec.nemeses)
        self.plan = self.plan.allowed(True)

    def step(self, passes: int) -> Tested:
        """Tests the user's working tree as it is."""
        return self._test(self.home, self.home.commit("HEAD"), passes)

    def search(self, good: str, bad: str, passes: int | None) -> Conclusion:
        """Searches for the first bad commit. Without ``passes``, measures how many are needed.

        Raises:
            UsageError: a commit is unknown, or ``good`` does not come before ``bad``.
        """
        good, bad = self.home.ends(good, bad)
        # Docker mounts its files. Without Docker, no build should find the user's project above it.
        parent = self.out if self.plan.runtime == "docker" else None
        with self.home.temporary(bad, parent) as checkout:
            most_passes = max(MEASURED_RUNS, passes or 0)
            repeats = min(REPEATS, passes or REPEATS)
            newest = self._test(checkout, bad, passes=most_passes, repeats=repeats)
            if problem := _unfit(newest, measured=passes is None):
                return problem
            needed = passes or passes_needed(newest.share)
            risk = chance_to_miss(newest.share, needed)
            self.say(
                f"A commit is good after {counted(needed, 'passed run')}. "
                f"A bad commit gets that far with a chance of {risk:.1%}."
            )
            oldest = self._test(checkout, good, needed)
            if oldest.mark != "good":
                return _not_good(oldest)
            suspects = checkout.bisect(
                good, bad, lambda commit: self._test(checkout, commit, needed).mark
            )
        # Each commit that counts as good is one chance of an error.
        total_risk = risk * sum(tested.mark == "good" for tested in self.tested.values())
        return self._conclusion(suspects, confidence=max(0.0, 1 - total_risk))

    def _conclusion(self, suspects: list[str], confidence: float) -> Conclusion:
        """Names the first bad commit with its report, or all suspects if commits were skipped."""
        titles = [self.home.title(commit) for commit in suspects]
        sure = f"confidence {int(confidence * 100)}%"
        if len(suspects) > 1:
            first = f"Commits were skipped. The first bad commit is one of these ({sure}):"
            lines = (first, *(f"  {title}" for title in titles))
            return Conclusion(ExitCode.UNKNOWN, lines, tuple(suspects), confidence)
        run = self.tested[suspects[0]].decisive
        assert run.folder is not None
        report = path_words(run.folder / "report.html")
        lines = (f"The first bad commit ({sure}): {titles[0]}", f"  {run.sentence}", f"  {report}")
        return Conclusion(ExitCode.VALID, lines, tuple(suspects), confidence)

    def _test(self, checkout: Checkout, commit: str, passes: int, repeats: int = 1) -> Tested:
        """Makes runs until ``repeats`` of them had the violation, or ``passes`` passed."""
        title = self.home.title(commit)
        self.say(title)
        runs: list[Trial] = []
        found = 0
        passed = 0
        try:
            plan = self._prepare(checkout, commit)
            while found < repeats and passed < passes:
                with_result = found + passed
                without_result = len(runs) - with_result
                if without_result >= RETRIES + _RETRIES_EACH * with_result:
                    break
                run = self._run(plan, checkout, commit, earlier=len(runs))
                runs.append(run)
                found += run.found is True
                passed += run.found is False
                self.say(f"  run {len(runs)}: {'passed' if run.found is False else run.sentence}")
        except CannotTest as error:
            runs.append(Trial(None, str(error)))
            self.say(f"  {error}")
        mark: Mark = "skip"
        if found:
            mark = "bad"
        elif passed == passes:
            mark = "good"
        with_violation = [made for made in runs if made.found]
        decisive = (with_violation or runs)[-1]
        self.tested[commit] = Tested(commit, title, mark, Share(found, found + passed), decisive)
        share = f": the violation in {found} of {counted(found + passed, 'run')}" if found else ""
        self.say(f"  {mark}{share}")
        return self.tested[commit]

    def _run(self, plan: Plan, checkout: Checkout, commit: str, earlier: int) -> Trial:
        if plan.simulated or plan.runtime == VM:  # The same seed would give the same run.
            plan = replace(plan, spec=replace(plan.spec, seed=plan.spec.seed + earlier))
        out = self.out / "bisect" / commit[:12]
        return trial(plan, self.wanted, checkout.root / self.folder, out)

    def _prepare(self, checkout: Checkout, commit: str) -> Plan:
        """Checks out and builds a commit. Returns the plan with the paths of its files."""
        try:
            if checkout is not self.home:
                checkout.switch(commit)
        except EnvironmentFailure as error:
            raise CannotTest(str(error)) from error
        if self.command:
            build(self.command, checkout.root / self.folder)
        move = Move(self.home.root, checkout.root, self.folder)
        # The system's paths are decided once, at the bad commit. Otherwise the user's version of
        # the server would be tested in place of a commit that lacks the file.
        self._system = self._system or move.system(self.plan.spec)
        return replace(self.plan, spec=move.test(self._system))


def _unfit(bad: Tested, *, measured: bool) -> Conclusion | None:
    """Why the result for the bad commit allows no bisection. None if it allows one."""
    found = bad.share.found
    runs = counted(bad.share.tried, "run")
    if not bad.share.tried:
        return _untestable("bad", bad)
    if not found:
        lines = (
            f"The violation did not repeat in {runs} of {bad.title}.",
            "Pass the commit of the failed run as --bad. Uncommitted changes are not tested.",
        )
    elif measured and (needed := passes_needed(bad.share)) > MOST_PASSES:
        lines = (
            f"The violation repeated in only {found} of {runs}, which is too rare for a bisection.",
            f"Find a run that fails more often, or pass --test-count {needed}.",
        )
    else:
        return None
    return Conclusion(ExitCode.INADEQUATE, lines)


def _not_good(good: Tested) -> Conclusion:
    if good.mark == "skip":
        return _untestable("good", good)
    lines = (
        f"The good commit has the violation too: {good.title}",
        "Pass an older commit as --good. If your system must be built or installed, pass --build.",
    )
    return Conclusion(ExitCode.VIOLATION, lines)


def _untestable(end: str, tested: Tested) -> Conclusion:
    lines = (
        f"The {end} commit cannot be tested: {tested.title}",
        f"  {tested.decisive.sentence}",
        f"Pass another commit as --{end}, or a command that prepares a new checkout as --build.",
    )
    return Conclusion(ExitCode.ENVIRONMENT, lines)
