"""The result of a run for programs and tests."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from harness import reports
from harness.core.errors import EnvironmentFailure, HarnessError
from harness.core.faults import FaultRecord
from harness.core.isolation import ISOLATION_LEVELS
from harness.core.operations import History
from harness.core.results.findings import Finding
from harness.core.run import Ending, RunRecord
from harness.core.values import Value
from harness.core.verdict import LINEARIZABLE, Anomaly, CheckResult, ExitCode, Verdict, worst
from harness.debug.needed import find_needed
from harness.privacy.redaction import Redactor
from harness.reports import final, steps
from harness.reports.isolation import cycle_graph, examples
from harness.runs.follow_ups import add_absent, add_needed_faults
from harness.runs.triage.steps import store_findings, triage
from harness.suite_results.accepted import NOTHING, Accepted

if TYPE_CHECKING:
    import networkx as nx


@dataclass(frozen=True, slots=True)
class Result:
    """The result of a run.

    Attributes:
        verdict: the worst verdict of all checks. UNKNOWN means that a check had too little data.
        anomalies: the violations that the checks found.
        history: every operation with its answer.
        results: the result of each check.
        faults: each fault, and whether it took effect.
        ending: how the run ended: outcome, exit code, and one sentence.
        story: a readable description of the run. For a property test, it lists the steps.
        digest: a hash of all recorded data. In simulation, equal inputs give an equal digest.
        folder: the folder of the run, if it was kept.
        command: the command that repeats the run.
        model: the model that the history was compared with.
    """

    verdict: Verdict
    anomalies: tuple[Anomaly, ...]
    history: History
    results: tuple[CheckResult, ...]
    faults: tuple[FaultRecord, ...]
    ending: Ending
    story: str
    digest: str
    folder: Path | None = None
    command: str = ""
    model: str | None = None

    def __repr__(self) -> str:
        return f"<Result: {self.ending.sentence}>"

    def graph(self, key: Value = None, level: str = LINEARIZABLE) -> nx.DiGraph[int]:
        """Returns a graph of the order in which a key's values must have been written.

        The order follows from the results of the operations and from the consistency level
        ``level``. By default, ``key`` is the key of the first violation. For the nodes and edges of
        the graph, see :func:`harness.checker.levels.counterexample.order_graph`.

        For transactions, the graph is the dependency cycle of the most severe anomaly, and the
        arguments are ignored. If the run kept its promise, the graph shows a violation of a
        stronger level, if there is one. See :func:`harness.reports.isolation.cycle_graph`.

        Raises:
            UsageError: there is no such key, or the workload has no registers or transactions.
        """
        from harness.checker.levels.counterexample import order_graph

        for result in (it for it in self.results if it.checker in ISOLATION_LEVELS):
            return cycle_graph(next(iter(examples(result)), None))
        found = next((it.key for it in self.anomalies if it.key is not None), None)
        return order_graph(self.history, self.model, found if key is None else key, level)

    @property
    def levels(self) -> Mapping[str, Verdict]:
        """Whether the history satisfies each isolation level, or each weaker consistency level.

        For transactions, UNKNOWN means that the check found neither a violation of the level nor a
        proof. For other workloads, the result is empty if the history is linearizable.
        """
        return next((it.strength.levels for it in self.results if it.strength), {})

    @property
    def passed(self) -> bool:
        """Whether the run tested enough, and found no violation other than accepted findings.

        The exit code of ``harness run`` is then 0.
        """
        return self.ending.command_exit_code is ExitCode.VALID

    @property
    def findings(self) -> tuple[Finding, ...]:
        """The defects that the run has shown, each with its ``id``, ``title`` and ``cause``.

        A defect's ``accepted`` is your reason from ``harness-accepted.toml``, or is empty.
        """
        return self.ending.findings

    @property
    def valid(self) -> bool:
        """Whether all checks were completed and found no violation.

        This is also true for an inconclusive run. Use :attr:`passed` in tests.
        """
        return not any(it.verdict is Verdict.INVALID or it.limit for it in self.results)

    @property
    def report(self) -> Path | None:
        """The path of report.html, if the run was kept."""
        return self.folder / "report.html" if self.folder else None


def result_of(record: RunRecord, *, kept: bool, accepted: Accepted = NOTHING) -> Result:
    """Converts the record of a run to a result. If its folder is ``kept``, also writes the report.

    Raises:
        KeyboardInterrupt: the user interrupted the run.
        EnvironmentFailure: the system did not start, or this machine lacks something.
        HarnessError: the harness itself failed. The message has the traceback.
    """
    if record.interrupted:
        raise KeyboardInterrupt
    how = record.ending
    match how.exit_code:
        case ExitCode.ENVIRONMENT:
            raise EnvironmentFailure(how.sentence)
        case ExitCode.INTERNAL:
            crash = record.folder / "crash.txt"
            trace = f"\n{crash.read_text('utf-8')}" if crash.exists() else ""
            raise HarnessError(how.sentence + Redactor(record.secrets).output(trace))
    scripted = record.plan is not None and record.plan.script is not None
    if kept or not scripted:
        record = add_needed_faults(triage(record, accepted), None if scripted else find_needed)
    if kept:
        record = store_findings(add_absent(record, accepted))
    report = reports.build(record) if kept or not scripted else None
    if kept and report:
        reports.write_if_possible(report)
    story = None
    if scripted:
        story = record.extras.attempt("list of steps", lambda: steps.story(record, kept=kept), None)
    return Result(
        verdict=worst(item.verdict for item in record.results),
        anomalies=tuple(it for item in record.results for it in item.anomalies),
        history=record.history,
        results=record.results,
        faults=record.faults,
        ending=record.ending,
        story="\n".join(story or final.lines(reports.build(report or record))),
        digest=record.digest,
        folder=record.folder if kept else None,
        model=record.model,
        command=report.commands[0].text if report and report.commands else "",
    )
