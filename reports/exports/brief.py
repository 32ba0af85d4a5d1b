"""What each view of a suite says first: its subject, verdict, findings, worth and next step."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.core import checklist as rows
from harness.core.results.causes import Cause
from harness.core.results.outcome import RunOutcome
from harness.core.units import show_ms
from harness.core.verdict import ExitCode
from harness.reports import findings
from harness.reports.exports import checklist, suites
from harness.reports.words import (
    budget_words,
    clean,
    count,
    counted,
    folder_command,
    joined,
    shorten,
)
from harness.suite_results.campaign import Suite, SuiteFailure, of_suite
from harness.suite_results.figures import Outages

SMALLEST_CLUSTER = 3
MOST_TOLD = 3
ANSWER = "To answer, write under [run] in harness.toml:"
"""Stands before the answers to a question about the system's design."""


@dataclass(frozen=True, slots=True)
class Brief:
    """A suite, and how its command has ended.

    Attributes:
        out: the folder of the runs.
        obstacle: what has ended the suite early, and what to do. It replaces the next step.
        next_budget_s: the budget to advise, if the suite chooses its runs.
    """

    suite: Suite
    out: Path
    exit_code: ExitCode
    obstacle: str = ""
    next_budget_s: float = 0.0

    @classmethod
    def stored(cls, suite: Suite, out: Path) -> Brief:
        """The brief without the command. A suite that has not ended has not passed."""
        code = of_suite(suite, ())
        if not suite.ended and code in (ExitCode.VALID, ExitCode.INADEQUATE):
            code = ExitCode.INTERRUPTED
        return cls(suite, out, code)

    @property
    def outcome(self) -> RunOutcome:
        return RunOutcome.of(self.exit_code)

    @property
    def systems(self) -> str:
        return clean(", ".join(dict.fromkeys(one.spec.target for one in self.suite.combinations)))

    @property
    def tested(self) -> str:
        """``Tested etcd 3.4.23 on 3 or 5 nodes, at commit 0123456789.`` Empty without a run."""
        suite = self.suite
        if not suite.combinations:
            return ""
        systems = dict.fromkeys(one.spec.target for one in suite.combinations)
        names = [_with_versions(suite, system) for system in systems]
        sizes = sorted({len(one.spec.node_names) for one in suite.combinations})
        nodes = "1 node" if sizes == [1] else f"{joined([*map(str, sizes)])} nodes"
        has_versions = any(run.system in run.figures.versions for run in suite.measured)
        code = ""
        if suite.tested and suite.tested.commit:
            code = f", at commit {suites.commit_words(suite.tested)}"
        elif suite.tested and suite.tested.files and not has_versions:
            code = f", with the code digest {suite.tested.files}"
        return clean(f"Tested {', '.join(names)} on {nodes}{code}.")

    @property
    def settings(self) -> Mapping[str, str]:
        """The settings on which all runs agree that have stated some."""
        stated = [run.figures.settings for run in self.suite.measured if run.figures.settings]
        return {
            name: value
            for name, value in (stated[0] if stated else {}).items()
            if all(other.get(name) == value for other in stated)
        }

    @property
    def counts(self) -> str:
        """``3 combinations, 3 runs: 2 passed, 1 broken. 1 finding.``"""
        suite = self.suite
        runs = counted(sum(made.done for made in suite.combinations), "run")
        words = f"{counted(len(suite.combinations), 'combination')}, {runs}"
        numbers = {
            "finding": len(suites.violations(suite)),
            "open doubt": len(suites.doubts(suite)),
            "accepted finding": len(suite.accepted),
        }
        found = ", ".join(counted(number, noun) for noun, number in numbers.items() if number)
        return f"{words}: {suites.totals(suite) or 'no results'}." + (f" {found}." if found else "")

    @property
    def listed(self) -> list[SuiteFailure]:
        """The violations, and then the doubts. Without these, the runs that could not be made."""
        deciding = [*suites.violations(self.suite), *suites.doubts(self.suite)]
        return deciding or [*filter(suites.is_failure, self.suite.failures)]

    def seen(self, failure: SuiteFailure) -> str:
        """The first sentence about a listed failure. A long list has only the titles."""
        first, stop, _ = failure.first.sentence.partition(". ")
        return shorten(first + stop.rstrip()) if len(self.listed) <= MOST_TOLD else ""

    @property
    def reason(self) -> str:
        """Why the suite is inconclusive. Empty if it has another outcome, or no such reason."""
        suite = self.suite
        if self.outcome is not RunOutcome.INCONCLUSIVE or suite.is_conclusive:
            return ""
        return f"The suite is inconclusive, because {suites.why_inconclusive(suite)}."

    @property
    def worth(self) -> list[str]:
        """Sentences that say how much the verdict is worth."""
        return [*filter(None, (self._went_through(), self._longest_outage())), *self._load_gaps()]

    def _load_gaps(self) -> Iterator[str]:
        """Yields sentences about calls that worked in no run of a system, and about a low load."""
        runs = self.suite.measured
        errors: dict[tuple[str, str], list[str]] = {}
        for run in runs:
            for kind, words in run.figures.kinds.items():
                errors.setdefault((run.system, kind), []).append(words)
        for (system, _), clauses in errors.items():
            if all(clauses):
                place = f" on {system}" if system != self.systems else ""
                yield clean(f"Not checked{place}: {clauses[0]}.")
        if slow := [run.figures.low_rate for run in runs if run.figures.low_rate]:
            yield clean(f"{slow[0]} This concerns {len(slow)} of {counted(len(runs), 'run')}.")

    def _went_through(self) -> str:
        """A sentence that counts the elections, crashes and situations in runs with a verdict."""
        suite = self.suite
        if not suite.conclusive:
            return "No run had a verdict." if suites.doubts(suite) else ""
        runs = [run.figures for run in suite.measured if run.has_verdict]
        elections = [run.elections for run in runs if run.elections is not None]
        is_cluster = any(len(one.spec.node_names) >= SMALLEST_CLUSTER for one in suite.combinations)
        parts = []
        if elections:
            parts.append(counted(sum(elections), "election"))
        if runs:
            crashes = sum(run.crashes for run in runs)
            parts.append(f"{count(crashes)} {'crash' if crashes == 1 else 'crashes'}")
        if suite.states:
            parts.append(counted(suite.states, "crash state"))
        if situations := self.situations:
            parts.append(situations)
        elif is_cluster and runs:
            parts.append("0 situations")
        if not parts:
            return ""
        words = f"The runs with a verdict went through {joined(tuple(parts), 'and')}."
        if runs and is_cluster and not elections:
            words += " Elections were not counted, because these runs saw no leader."
        return words

    @property
    def situations(self) -> str:
        """How many rows of the checklist were reached: ``4 of 21 situations``."""
        lines = [line for line in checklist.lines(self.suite) if line.id in rows.ROWS]
        reached = sum(bool(line.count) for line in lines)
        if self.suite.checklist.allowed:
            return f"{reached} of {counted(len(lines), 'situation')}"
        return counted(reached, "situation") if reached else ""

    def _longest_outage(self) -> str:
        """A sentence about the longest outage of the suite. Empty if there was none."""
        row = next(iter(self.suite.outages), None)
        if not (row and row.worst):
            return ""
        system = f" of {row.system}" if row.system != self.systems else ""
        busy = ", on an overloaded machine" if is_overloaded(row) else ""
        return clean(
            f"In the longest outage{system}, no {row.worst.unserved} succeeded for "
            f"{worst_words(row)} ({row.fault}{busy})."
        )

    @property
    def answers(self) -> Sequence[tuple[str, str]]:
        """If a question decides the verdict, each answer with its line of harness.toml."""
        if suites.violations(self.suite):
            return ()
        questions = (suites.answers(doubt) for doubt in suites.doubts(self.suite))
        return next(filter(None, questions), ())

    @property
    def accept_step(self) -> list[tuple[str, str]]:
        """The label and the command that accept what decides the verdict, if this is possible."""
        deciding = suites.violations(self.suite)
        if not (deciding or self.obstacle or self.answers):
            deciding = suites.doubts(self.suite)
        command = suites.accept_command(deciding[0], self.out) if deciding else ""
        return [(findings.accept_label(len(deciding)), command)] if command else []

    def next_step(self) -> Iterator[tuple[str, str]]:
        """A command for the worst failure, or else a larger budget."""
        violations = suites.violations(self.suite)
        failures = violations or [*filter(suites.is_failure, self.suite.failures)]
        has_advice = self.obstacle or checklist.shortfall(self.suite)
        if self.next_budget_s and not (failures or has_advice):
            budget = budget_words(self.next_budget_s)
            yield "Next: Test more", f"raise --budget to {budget} for more"
        elif self.suite.covered and self.outcome is RunOutcome.PASSED and not has_advice:
            yield "Next: Test more", "raise --budget"
        if not failures or self.answers or (self.obstacle and not violations):
            return
        worst = failures[0]
        which = "the first" if len(failures) > 1 else "it"
        if bug := findings.published_bug(Cause(worst.cause)):
            option = f"--sql-variety {','.join(bug.left_out_of(()))}"
            yield "Next: Test the other SQL", f"add {option} to the command"
        elif command := suites.bisect_command(worst, self.out):
            yield f"Next: Bisect {which}", command
        elif command := suites.confirm_command(worst, self.out):
            yield "Next: Confirm a fix", command
        elif worst.first.folder and violations:
            yield f"Next: Repeat {which}", folder_command("replay", self.out / worst.first.folder)
        else:
            yield f"Next: Repeat {which}", suites.repeat_command(worst.first, self.out)

    @property
    def sentences(self) -> list[str]:
        """All that follows the outcome, except the findings and the commands."""
        return [*filter(None, (self.tested, self.counts, *self.worth, self.reason, self.obstacle))]


def _with_versions(suite: Suite, system: str) -> str:
    """A system with the versions that its runs have had. Other programs follow in brackets."""
    runs = (run.figures for run in suite.measured if run.system == system)
    versions = dict.fromkeys(" ".join(pair) for run in runs for pair in run.versions.items())
    own = [version for version in versions if version.startswith(f"{system} ")]
    others = ", ".join(version for version in versions if version not in own)
    name = " and ".join(own) or system
    return f"{name} ({others})" if others else name


def is_overloaded(row: Outages) -> bool:
    """Whether the machine was too busy in the run with the worst case."""
    return bool(row.run and row.run.figures.overloaded)


def worst_words(row: Outages) -> str:
    """The length of the worst case. If the load ended first, the outage may have continued."""
    is_open = row.worst and not row.worst.ended
    return f"{'at least ' if is_open else ''}{show_ms(row.worst_ns)}"
