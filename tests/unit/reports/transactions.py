"""Invented anomalies of transactions, and a reader for the scripts that reports make of them."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from harness.core.operations import Call, History, Operation, Outcome, step_words
from harness.core.run import RunRecord
from harness.core.transactions import Dependency, ShownTransaction
from harness.core.verdict import Anomaly, CheckResult, ExitCode, Strength, Verdict
from harness.reports.isolation import Proof
from tests.unit.reports import records

REASONS = {
    "ww": "{0} wrote key {2} before {1} did",
    "wr": "{1} read {0}'s write of key {2}",
    "rw": "{0} read key {2} and missed {1}'s write",
    "predicate-rw": "{0} selected rows and missed {1}'s write of key {2}",
    "process": "one client ran {0} before {1}",
    "realtime": "{0} ended before {1} began",
}
ONE = ("=", 1)


def anomaly(
    kind: str,
    transactions: Sequence[Sequence[Any]],
    cycle: Sequence[tuple[int, str, Any]] = (),
    aborted: int = 0,
) -> Anomaly:
    """An anomaly of T1, T2 and so on, whose indexes are their numbers.

    An item of ``cycle`` has the number of a transaction, and the kind and key of its dependency.
    """
    shown = tuple(
        ShownTransaction(
            number,
            f"T{number}",
            Outcome.FAIL if number == aborted else Outcome.OK,
            tuple(steps),
            tuple(map(step_words, steps)),
        )
        for number, steps in enumerate(transactions, 1)
    )
    edges = tuple(
        Dependency(one, other, how, key, REASONS[how].format(f"T{one}", f"T{other}", key))
        for (one, how, key), (other, _, _) in zip(cycle, [*cycle[1:], *cycle[:1]], strict=True)
    )
    return Anomaly(
        kind,
        "No order of the transactions explains their reads.",
        operations=tuple(it.index for it in shown),
        culprit=len(shown),
        at_ns=records.ms(23_100),
        transactions=shown,
        cycle=edges,
    )


WRITE_SKEW = anomaly(
    "G2-item",
    [[("r", 3, ()), ("append", 4, 7)], [("r", 4, ()), ("append", 3, 9)]],
    [(1, "rw", 3), (2, "rw", 4)],
)
READ_SKEW = anomaly(
    "G-single-item",
    [[("append", "x", "a"), ("append", "y", "b")], [("r", "x", ()), ("r", "y", ("b",))]],
    [(1, "wr", "y"), (2, "rw", "x")],
)
LOST_UPDATE = anomaly(
    "lost-update", [[("r", 1, 5), ("w", 1, 6)], [("r", 1, 5), ("w", 1, 7)], [("w", 1, 5)]]
)
NON_REPEATABLE_READ = anomaly("internal", [[("w", 1, 6)], [("r", 1, None), ("r", 1, 6)]])
PHANTOM = anomaly(
    "G2",
    [[("rp", ONE, ()), ("insert", 1, 1)], [("rp", ONE, ()), ("insert", 2, 1)]],
    [(1, "predicate-rw", 2), (2, "predicate-rw", 1)],
)
ROW_GONE = anomaly(
    "G-single",
    [[("w", 1, 2), ("insert", 2, 3)], [("r", 2, None), ("rp", ONE, ())], [("insert", 1, 1)]],
    [(1, "wr", 1), (2, "rw", 2)],
)
TWO_QUERIES = anomaly(
    "G-nonadjacent",
    [
        [("insert", 1, 1)],
        [("rp", ("=", 2), ()), ("rp", ONE, ((1, 1),))],
        [("insert", 2, 2)],
        [("rp", ONE, ()), ("rp", ("=", 2), ((2, 2),))],
    ],
    [(1, "wr", 1), (2, "predicate-rw", 2), (3, "wr", 2), (4, "predicate-rw", 1)],
)
DIRTY_READ = anomaly("G1a", [[("append", 1, 5)], [("r", 1, (5,))]], aborted=1)
INTERMEDIATE_READ = anomaly("G1b", [[("append", 1, 5), ("append", 1, 6)], [("r", 1, (5,))]])
OLD_SNAPSHOT = anomaly(
    "G-single-item",
    [[("append", 1, 5), ("append", 2, 6)], [("append", 1, 7), ("r", 2, ())]],
    [(1, "ww", 1), (2, "rw", 2)],
)
CURRENT_ROW = anomaly(
    "G-nonadjacent-item",
    [
        [("append", 1, 5)],
        [("r", 2, ()), ("r", 1, (5,))],
        [("append", 2, 6)],
        [("r", 1, ()), ("append", 2, 7), ("r", 2, (6, 7))],
    ],
    [(1, "wr", 1), (2, "rw", 2), (3, "ww", 2), (4, "rw", 1)],
)
STALE_READ = anomaly(
    "G-single-item-realtime",
    [[("append", 1, 5)], [("r", 1, ())]],
    [(1, "realtime", None), (2, "rw", 1)],
)
LONG_FORK = anomaly(
    "G-nonadjacent-item",
    [
        [("append", 1, 5)],
        [("r", 1, (5,)), ("r", 2, ())],
        [("append", 2, 6)],
        [("r", 2, (6,)), ("r", 1, ())],
    ],
    [(1, "wr", 1), (2, "rw", 2), (3, "wr", 2), (4, "rw", 1)],
)

LEVELS = {
    "read-committed": Verdict.VALID,
    "snapshot-isolation": Verdict.UNKNOWN,
    "serializable": Verdict.INVALID,
}


def run(*anomalies: Anomaly, nodes: Sequence[str] = (), **options: Any) -> RunRecord:
    """A run in which the transactions of the first anomaly were concurrent.

    ``nodes`` has the node of each transaction. ``options`` are those of the run.
    """
    operations = tuple(
        Operation(
            it.index,
            it.index,
            Call("txn", None, it.steps),
            it.outcome,
            records.ms(23_000 + it.index),
            records.ms(23_050 + it.index),
            it.steps,
            node=nodes[it.index - 1] if nodes else "n1",
        )
        for it in anomalies[0].transactions
    )
    reason = "asked for serializable; kept snapshot isolation; 3 write skews"
    strength = Strength(LEVELS, "It kept snapshot isolation.")
    result = CheckResult("serializable", Verdict.INVALID, reason, anomalies, strength=strength)
    sentence = "shop broke a promise: no order of the transactions explains their reads."
    made = records.record("invalid", ExitCode.VIOLATION, sentence, [result], History(operations))
    spec = replace(records.PLAN.spec, workload="list-append", bugs=(), **options)
    return replace(made, plan=replace(records.PLAN, spec=spec))


def script_of(found: Anomaly, **options: Any) -> str:
    """The script of an anomaly in a run with these options."""
    return Proof.of(found, "serializable", run(found, **options)).script()


class Line(NamedTuple):
    """A statement of a script. ``answer`` is what its comment expects, if anything."""

    session: str
    statement: str
    answer: str | None


def statements(script: str) -> Iterator[Line]:
    """Reads a script as a person does."""
    session = ""
    for line in script.splitlines():
        if found := re.match(r"-- Session (\w+)", line):
            session = found[1]
        elif line and not line.startswith("--"):
            statement, _, comment = line.partition(";")
            answer = re.fullmatch(r"  -- (?:saw|expect): (.*)", comment)
            yield Line(session, statement, answer and answer[1])


def answer_of(rows: Sequence[Sequence[object]]) -> str:
    """The rows of a database as the comment of a script has them."""
    return " ".join(str(row[0] if len(row) == 1 else tuple(row)) for row in rows) or "no row"


SKEW = run(WRITE_SKEW, READ_SKEW, isolation="serializable")
