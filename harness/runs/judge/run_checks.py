"""Runs the checks on a history, and measures how long they take."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.checker.checks.consistency import LinearizabilityCheck
from harness.core.clients.user_code import returned, with_place
from harness.core.errors import UsageError
from harness.core.protocols import Checker, Evidence, LastReads, Limits
from harness.core.results.extras import is_strict
from harness.core.results.outcome import RunOutcome
from harness.core.run import Ending, RunRecord
from harness.core.traits import CheckerTraits
from harness.core.verdict import CheckResult, Verdict, gravest, worst
from harness.histories.meanings import NO_MEANINGS, Meanings
from harness.histories.reading import Recorded
from harness.runs.judge.remarks import repeated_delivery
from harness.runs.judge.verdict import ending_of_history


@dataclass(frozen=True, slots=True)
class Choices:
    """The options of ``harness check``.

    ``promise`` is the consistency level to check. By default, a stored run is checked for the same
    level as before, and a history for linearizability. The default ``model`` is derived from the
    history. With ``verdict_only``, violations get no explanation and no weaker levels.
    """

    model: str | None = None
    format: str = "auto"
    engine: str = "auto"
    limits: Limits = field(default_factory=Limits)
    promise: str | None = None
    verdict_only: bool = False
    meanings: Meanings = NO_MEANINGS
    last_reads: LastReads | None = None

    def flags(self) -> dict[str, str]:
        """The flags and values of a command with these choices. Defaults are left out."""
        usual = Choices()._by_flag()
        return {flag: it for flag, it in self._by_flag().items() if it != usual[flag]}

    def _by_flag(self) -> dict[str, str]:
        megabytes, rest = divmod(self.limits.memory_bytes, 1 << 20)
        return {
            "--model": self.model or "",
            "--format": self.format,
            "--map": str(self.meanings),
            "--promise": self.promise or "",
            "--last-reads": self.last_reads or "",
            "--engine": self.engine,
            "--timeout": f"{self.limits.time_s:f}".rstrip("0").rstrip("."),
            "--memory": str(self.limits.memory_bytes) if rest else f"{megabytes}M",
        }


@dataclass(frozen=True, slots=True)
class Judged:
    """The result of checking a stored run or a recorded history.

    Attributes:
        format: the format of the history. None for a run.
        check_ms: the time until the checks had their verdicts.
        explain_ms: the additional time to shrink and explain a violation.
    """

    path: Path
    record: RunRecord
    model: str | None
    format: str | None
    check_ms: float
    explain_ms: float

    @property
    def outcome(self) -> RunOutcome:
        """How the check ended."""
        return self.record.ending.outcome

    def undecided(self, words: str) -> Judged:
        """This result without its verdict. ``words`` give the reason."""
        ending = Ending.of(RunOutcome.UNDECIDED, words)
        return replace(self, record=replace(self.record, ending=ending))

    def warned(self, words: str) -> Judged:
        """This result with one more warning."""
        history = replace(self.record.history, warnings=(*self.record.history.warnings, words))
        return replace(self, record=replace(self.record, history=history))


def run_checks(
    checkers: Sequence[Checker],
    evidence: Evidence,
    limits: Limits,
    observer: Callable[[CheckResult], None] = lambda _: None,
) -> tuple[CheckResult, ...]:
    """Runs all checks and returns their results. ``observer`` gets each result immediately.

    The figure ``check_ms`` of each result is the time that its check took.

    Raises:
        UsageError: a check cannot read the history, and no other check found a violation.
        Exception: a check has a bug, and no other check found a violation.
    """
    results: list[CheckResult] = []
    failure: Exception | None = None
    for checker in checkers:
        began = time.perf_counter()
        try:
            result = returned(checker.check(evidence, limits), CheckResult, checker.check)
        except UsageError as error:
            failure = failure or error
        except Exception as error:
            if is_strict():
                raise
            failure = error
            words = f"the check has a bug: {with_place(error):.200}"
            results.append(CheckResult(checker.name, Verdict.UNKNOWN, words))
            observer(results[-1])
        else:
            took = {"check_ms": round((time.perf_counter() - began) * 1e3, 3)}
            words = str(CheckerTraits.of(checker).description or result.description)
            results.append(replace(result, figures={**took, **result.figures}, description=words))
            observer(results[-1])
    if failure is not None and worst(result.verdict for result in results) is not Verdict.INVALID:
        raise failure
    return tuple(results)


def evidence_of(recorded: Recorded, model: str | None, choices: Choices) -> Evidence:
    """What the checks get to know about a file."""
    return Evidence(
        recorded.history,
        recorded.header.nodes,
        model,
        last_reads=choices.last_reads,
        origin="file of a run" if recorded.header.origin_monotonic_ns else "file",
    )


def run_timed(
    checkers: Sequence[Checker], evidence: Evidence, choices: Choices
) -> tuple[tuple[CheckResult, ...], float, float]:
    """Runs all checks. Returns the results and two times in milliseconds.

    The first is the time until the verdicts, the second is the time to explain violations.
    """
    began = time.perf_counter()
    # The checks share the time. A search may need all of it, so the linear checks run first.
    ordered = sorted(checkers, key=lambda it: isinstance(it, LinearizabilityCheck))
    results = run_checks(ordered, evidence, choices.limits)
    places = {checker.name: place for place, checker in enumerate(checkers)}
    results = tuple(sorted(results, key=lambda it: places.get(it.checker, len(places))))
    took_ms = (time.perf_counter() - began) * 1e3
    figures = (result.figures.get("explain_ms") for result in results)
    explain_ms = sum(float(ms) for ms in figures if isinstance(ms, int | float))
    return results, max(0.0, took_ms - explain_ms), explain_ms


def judged_history(
    path: Path,
    recorded: Recorded,
    model: str | None,
    timed: tuple[tuple[CheckResult, ...], float, float],
    *,
    model_given: bool,
) -> Judged:
    """The verdict on a recorded history, from the result of :func:`run_timed`."""
    history = recorded.history
    results, check_ms, explain_ms = timed
    decisive, _ = gravest(results) or (results[0], None)
    ending = ending_of_history(history, decisive, model_given=model_given)
    record = RunRecord(
        folder=path,
        plan=None,
        started_utc=recorded.header.started_utc,
        history=history,
        faults=(),
        results=results,
        ending=replace(ending, remarks=(*ending.remarks, *repeated_delivery(results))),
        duration_ns=history.until_ns(),
    )
    return Judged(path, record, model, recorded.format, check_ms, explain_ms)
