"""Short constructors of operations, traces and records for the tests of the checks."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from harness.checker.checks.registry import CHECKERS
from harness.core.faults import FaultRecord, Proof
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.plan import Plan, RunSpec
from harness.core.protocols import Evidence, Limits
from harness.core.run import Ending, RunRecord
from harness.core.values import Value
from harness.core.verdict import CheckResult, ExitCode
from tests.support.faults import recorded

OK, FAIL, INFO = Outcome.OK, Outcome.FAIL, Outcome.INFO


def operation(
    f: str,
    value: Value,
    start: int,
    end: int | None,
    outcome: Outcome = OK,
    *,
    index: int = 0,
    key: Value = None,
    error: str | None = None,
    position: int | None = None,
) -> Operation:
    """An operation. ``value`` is the result of a read and the argument of any other call."""
    result = value if f == "read" and outcome is OK else None
    call = Call(f, key, None if f == "read" else value)
    return Operation(index, index, call, outcome, start, end, result, error, None, position)


def history(*operations: Operation) -> History:
    """Returns a history of these operations, in the order of their calls.

    Each operation gets its position as its index and as its process.
    """
    ordered = sorted(operations, key=lambda item: item.start)
    return History(
        tuple(
            Operation(
                place,
                place,
                item.call,
                item.outcome,
                item.start,
                item.end,
                item.result,
                item.error,
                item.node,
                item.position,
            )
            for place, item in enumerate(ordered)
        )
    )


def judged(checker: str, *operations: Operation) -> CheckResult:
    """Runs a check on a history of these operations, and returns the result."""
    return CHECKERS[checker].check(Evidence(history(*operations)), Limits())


def kinds(result: CheckResult) -> set[str]:
    """The kinds of all anomalies."""
    return {anomaly.kind for anomaly in result.anomalies}


def write_traces(
    folder: Path, lines: Iterable[Mapping[str, object]], cut: str = ""
) -> dict[str, Path]:
    """Writes a trace file for each node that has lines. Returns the paths.

    ``cut`` is appended to each file, for example as an incomplete last line.
    """
    texts: dict[str, list[str]] = {}
    for line in lines:
        texts.setdefault(str(line["node"]), []).append(json.dumps(line))
    paths = {}
    for node, rows in texts.items():
        paths[node] = folder / f"{node}.jsonl"
        paths[node].write_text("\n".join(rows) + "\n" + cut)
    return paths


def traced(checker: str, nodes: Sequence[str], traces: Mapping[str, Path]) -> CheckResult:
    """Runs a check on the nodes' traces, and returns the result."""
    evidence = Evidence(History(()), tuple(nodes), traces=traces)
    return CHECKERS[checker].check(evidence, Limits())


def fault(
    id: str,
    began: int | None = 100,
    ended: int | None = 200,
    *,
    kind: str = "partition",
    took_effect: bool = True,
    healed: bool = True,
    resolved: Mapping[str, Value] | None = None,
    error: str | None = None,
) -> FaultRecord:
    """A fault. By default it took effect and was undone."""
    return recorded(
        FaultRecord(
            id,
            kind,
            90,
            began,
            ended,
            "n1 | n2 n3",
            resolved or {},
            Proof(
                took_effect, "41 packets were dropped" if took_effect else "no packet was dropped"
            ),
            Proof(healed, "packets pass" if healed else "packets are still dropped"),
            error,
        )
    )


def record(
    operations: Sequence[Operation],
    faults: Sequence[FaultRecord] = (),
    nemeses: tuple[str, ...] = ("partition",),
) -> RunRecord:
    """A run's record."""
    plan = Plan(RunSpec(nemeses=nemeses), "netns", ("n1", "n2", "n3"), ())
    return RunRecord(
        Path("runs/x"),
        plan,
        "",
        History(tuple(operations)),
        tuple(faults),
        (),
        Ending("unknown", ExitCode.UNKNOWN, ""),
        1000,
    )
