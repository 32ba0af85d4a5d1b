"""What preceded the end of the service, if a cluster does not recover."""

from __future__ import annotations

import re
from collections.abc import Iterator

from harness.analysis.crash_log import quoted
from harness.analysis.log_entries import Level, level_of
from harness.analysis.operation_context import how_ended
from harness.analysis.power_losses import undone_words
from harness.checker.anomalies.results import listed
from harness.core.cluster.node_logs import ESCAPE
from harness.core.faults import Effect, FaultRecord
from harness.core.history.steps import only_reads
from harness.core.operations import Outcome
from harness.core.run import RunRecord
from harness.core.walks import short_name


def last_crash(record: RunRecord) -> str:
    """Sentences about the last fault that ended servers. Empty if a write succeeded after it."""
    done = (call for call in record.history.operations if call.outcome is Outcome.OK)
    served_ns = max((call.start for call in done if not only_reads(call.call)), default=0)
    crashes = [
        fault
        for fault in record.faults
        if any(span.end_ns and served_ns < span.end_ns for span in fault.spans(Effect.DOWN))
    ]
    if not crashes:
        return ""
    ends = [_end_words(fault) for fault in crashes]
    words = f"No write succeeded after {ends[0]}."
    if len(ends) > 1:
        words += f" In the last such fault, {ends[-1]}."
    return " ".join((words, *_changed_files(record, crashes)))


def _end_words(fault: FaultRecord) -> str:
    nodes = sorted(fault.nodes_with(Effect.DOWN))
    verb = "were" if nodes[1:] else "was"
    return f"{listed(nodes)} {verb} {how_ended(fault)} ({short_name(fault)})"


def _changed_files(record: RunRecord, crashes: list[FaultRecord]) -> Iterator[str]:
    """Yields sentences about what one power loss undid.

    It prefers the first loss whose node complains about one of the files, and quotes this line.
    """
    spans = [span for fault in crashes for span in fault.spans(Effect.POWER_LOST)]
    losses = [(node, span) for span in spans if span.detail for node in span.nodes]
    if not losses:
        return
    for node, span in losses:
        line = _complaint(record.logs.get(node, ""), span.detail)
        if line:
            break
    else:
        node, span = losses[0]
    yield f"On {node}, the power loss undid {undone_words(span)}."
    if line:
        yield f"{node} logged “{quoted(line)}”."


def _complaint(log: str, detail: str) -> str:
    """The last warning or error in a log that names one of the files in ``detail``."""
    paths = re.findall(r"[\w-]+(?:[./_][\w-]+)+", detail)
    last_parts = (path.rpartition("/")[2] for path in paths)
    names = {name for name in last_parts if re.search("[A-Za-z]", name)}
    lines = reversed(ESCAPE.sub("", log).splitlines())
    named = (line for line in lines if any(name in line for name in names))
    return next((line for line in named if level_of(line) >= Level.WARNING), "")
