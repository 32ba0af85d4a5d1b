"""The kinds of violations of watches, and how one is shown."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from harness.checker.anomalies.results import anomaly, capitalized
from harness.core.findings import Severity, ViolationKind, register
from harness.core.history.sequences import Row, SequenceView
from harness.core.operations import Operation
from harness.core.values import Value, show
from harness.core.verdict import Anomaly

KINDS = MISSED, PHANTOM, CONFLICT, REPEATED, REORDERED, OVERTAKEN, STUCK = (
    ViolationKind(
        "missed event",
        Severity.WRONG,
        "left out an event",
        "A watch skipped a change without an error, and delivered a later one.",
    ),
    ViolationKind(
        "phantom event",
        Severity.WRONG,
        "reported a change that was not made",
        "A watcher received a change that no client had asked for, or that had been refused.",
    ),
    ViolationKind(
        "two events at one revision",
        Severity.WRONG,
        "gave watchers different histories",
        "Watchers received different changes of a key with the same revision.",
    ),
    ViolationKind(
        "repeated event",
        Severity.WRONG,
        "repeated an event",
        "A watch delivered a change twice, or a change from before its start.",
    ),
    ViolationKind(
        "events out of order",
        Severity.OTHER,
        "delivered events out of order",
        "A watcher received a change after a newer one.",
    ),
    ViolationKind(
        "early progress notice",
        Severity.WRONG,
        "reported progress before an event",
        "A watch announced a revision before it had delivered all events up to this revision.",
    ),
    ViolationKind(
        "stuck watcher",
        Severity.OTHER,
        "stopped notifying a watcher",
        "A watcher received neither a change nor an error for too long.",
    ),
)
register(KINDS)

NEAR = 4
"""A picture shows this number of events on each side of a violation."""


def pictured(
    kind: ViolationKind, sentence: str, proof: Sequence[Operation], unit: str, rows: Sequence[Row]
) -> Anomaly:
    """An anomaly with its picture. The last operation of the ``proof`` is the wrong one."""
    view = SequenceView(f"{unit} of {show(proof[-1].call.key)}", tuple(rows))
    return replace(anomaly(kind.id, capitalized(sentence), proof), sequence=view)


def change(value: Value) -> str:
    """The change that gives a key a value: ``write 3`` or ``delete``."""
    return "delete" if value is None else f"write {show(value)}"
