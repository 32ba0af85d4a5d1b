"""The violation of a server that does not start again."""

from __future__ import annotations

from collections.abc import Iterable

from harness.analysis.exits import Exited
from harness.analysis.power_losses import faults_before_exit
from harness.core import findings
from harness.core.faults import FaultRecord
from harness.core.verdict import Anomaly
from harness.core.walks import long_name


def failed_start(
    faults: Iterable[FaultRecord], node: str, exited: Exited, dead_ns: int, now_ns: int
) -> Anomaly:
    """The violation of a server that has exited at each start since ``dead_ns``."""
    kind = findings.DOES_NOT_START_AGAIN
    blamed = faults_before_exit(faults, node, dead_ns, exited.line)
    after = f" after {' and '.join(map(long_name, blamed))}" if blamed else ""
    sentence = f"{node} {kind}{after}"
    last_words = exited.last_words if exited.lines else "its last start logged nothing"
    steps = f"{sentence}.", last_words
    return exited.known_by(
        Anomaly(kind, sentence, at_ns=now_ns, steps=steps, nodes=(node,), detail=exited.line)
    )
