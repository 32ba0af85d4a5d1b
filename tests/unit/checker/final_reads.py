"""Short histories that end with final reads."""

from __future__ import annotations

from harness.checker.checks.registry import CHECKERS
from harness.core.operations import FIRST_FINAL, Call, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.values import Value
from harness.core.verdict import CheckResult

OK, FAIL, INFO = Outcome.OK, Outcome.FAIL, Outcome.INFO
NODES = ("n1", "n2", "n3")


def op(
    f: str,
    value: Value,
    start: int,
    end: int | None,
    *,
    key: str = "k",
    node: str | None = "n1",
    outcome: Outcome = OK,
    final: bool = False,
) -> Operation:
    """An operation. ``value`` is the result of reads, and the argument of other calls."""
    returns = f in ("read", "dequeue", "snapshot")
    argument = ("a", "b") if f == "snapshot" else None if returns else value
    process = FIRST_FINAL if final else 1
    result = value if returns else None
    return Operation(start, process, Call(f, key, argument), outcome, start, end, result, node=node)


def final(f: str, value: Value, node: str = "n1", key: str = "k") -> Operation:
    """Returns a final read. Its time depends on the node and the key."""
    start = 1000 + 100 * NODES.index(node) + ord(key[-1])
    return op(f, value, start, start, key=key, node=node, final=True)


def judged(checker: str, *operations: Operation, model: str | None = None) -> CheckResult:
    history = History(tuple(sorted(operations, key=lambda it: it.start)))
    return CHECKERS[checker].check(Evidence(history, NODES, model), Limits())
