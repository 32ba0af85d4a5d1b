"""Tests rules that need more than a trace, the choice of hints, and that all rules have tests."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from harness.core import findings
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.units import SECOND
from harness.core.values import Value
from harness.core.verdict import Anomaly
from harness.optional.raft_rules.diagnose import first_breach
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.rule import Breach, Hint, Strength, typical
from tests.unit.checker.raft.diagnoses import LOSS, assert_breach, label, run_of
from tests.unit.checker.raft.file_mistakes import STARTS
from tests.unit.checker.raft.forked import FIFTH, FORKED, append, confirm, message
from tests.unit.checker.raft.lines import Line, boot, commit, sums
from tests.unit.checker.raft.mistakes import CONFIGS, OLD_READS, STEPS
from tests.unit.checker.raft.stalls import LOST_MESSAGES, STALLS
from tests.unit.reports.records import fault

FOURTH = sums([[4, 4, 2]])
COPY = [
    *({**FIFTH, "node": it, "sums": FOURTH} for it in ("n2", "n3")),
    *append(47, "n3", 4, 2, 1),
    *confirm(52, "n3", 5),
    commit(54, "n2", 5, 2),
]
"""Entry 5 has the same request as entry 4."""
FORWARD = message(37, "n3", "n2", "forward", id=1, sum=FOURTH)
WRONG = Anomaly(findings.SURPLUS, "", (0, 1), 1, key="k", at_ns=70)
WIPE = fault("M1", "membership", 1, 2, "", how="wipe", nodes=("n3",))


def answer(index: int, error: str | None = None) -> Line:
    """n3 answers the request of entry 4."""
    fields = {"sum": FOURTH, "index": index, "error": error, "definite": error is not None}
    return {"t": 60, "node": "n3", "e": "message", "kind": "answer", "to": [], **fields}


def done(f: str, value: Value, position: int | None, **fields: Any) -> Operation:
    operation = Operation(0, 0, Call(f, "k", value), Outcome.OK, 36, 70, node="n3")
    return replace(operation, position=position, **fields)


def history(*operations: Operation) -> dict[str, Any]:
    numbered = (replace(it, index=at, process=at) for at, it in enumerate(operations))
    return {"history": History(tuple(numbered)), "model": "register"}


def overwrite(value: int, position: int) -> Operation:
    steps = (("r", "k", None), ("w", "k", value))
    return done("txn", steps, position, result=steps)


WRITE, READ = done("write", 1, 4), done("read", None, 4, result=1)
REFUSED = done("write", 1, None, outcome=Outcome.FAIL, error="no")

RUNS: list[tuple[list[Line], dict[str, Any], Anomaly, str]] = [
    ([answer(4)], history(WRITE, READ), WRONG, ""),
    ([*FORWARD, answer(3)], {}, LOSS, "own-result forwarded elsewhere"),
    ([], history(WRITE, WRITE), WRONG, "own-result no-session"),
    ([answer(0, "no")], history(REFUSED, READ), WRONG, "final-refusal no-session"),
    (
        [*FORWARD, FORWARD[1], *COPY],
        history(WRITE, READ),
        WRONG,
        "apply-once no-session forwarded duplicated",
    ),
    ([], history(WRITE, replace(READ, position=3)), WRONG, "read-applied"),
    ([], history(WRITE, replace(READ, result=2)), WRONG, "right-result"),
    ([], history(overwrite(1, 3), overwrite(2, 4)), LOSS, "check-conflicts"),
    ([boot(2 * SECOND, "n3")], {"faults": (WIPE,)}, LOSS, "new-identity"),
    ([boot(2 * SECOND, "n3", identity=7)], {"faults": (WIPE,)}, LOSS, ""),
    ([], {}, replace(LOSS, kind=findings.NO_PRE_VOTE), "pre-vote skipped"),
    ([], {}, replace(LOSS, kind=findings.SERVER_CRASHED, nodes=("n3",)), "keep-running"),
]


@pytest.mark.parametrize(("lines", "fields", "anomaly", "expected"), RUNS, ids=label)
def test_the_rule_that_a_run_breaks(
    lines: list[Line], fields: dict[str, Any], anomaly: Anomaly, expected: str, tmp_path: Path
) -> None:
    record = replace(run_of(tmp_path, [*FORKED, *lines]), **fields)
    assert_breach(first_breach(record, anomaly), expected)


def test_every_rule_has_a_short_trace() -> None:
    cases = (*STEPS, *CONFIGS, *OLD_READS, *STARTS, *STALLS, *LOST_MESSAGES, *RUNS)
    assert {str(it[-1]).split()[0] for it in cases if it[-1]} == {it.id for it in Rule}


WEAK, USUAL, SURE = (Hint(it.name, it, "") for it in Strength)


@pytest.mark.parametrize(
    ("hints", "t", "shown"),
    [
        ([[], *[[USUAL]] * 4], 1, [USUAL]),
        ([[USUAL], [USUAL], []], 0, []),
        ([[], [], [SURE]], 2, [SURE]),
        ([[WEAK, USUAL]], 0, [USUAL]),
        ([[WEAK, USUAL], [WEAK]], 0, [WEAK]),
    ],
)
def test_the_hints_that_are_shown(hints: list[list[Hint]], t: int, shown: list[Hint]) -> None:
    found = typical([Breach(Rule.ONE_VOTE, at, "n1", "", it) for at, it in enumerate(hints)])
    assert (found.t, found.hints) == (t, shown)
