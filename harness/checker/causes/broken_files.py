"""Names the file that a power loss has broken, if a server shows that it needs this file.

A power loss may empty a new file of a correct system too, so the loss alone is no cause.
"""

from __future__ import annotations

from harness.analysis.crash_log import quoted
from harness.analysis.dead_servers import dead_since, signs_of_life
from harness.analysis.log_entries import Level, level_of
from harness.analysis.power_losses import Suspect, names_file, suspect_of, without_folders
from harness.checker.anomalies.results import listed
from harness.core import findings
from harness.core.cluster.node_logs import ESCAPE
from harness.core.effects import Effect
from harness.core.run import RunRecord
from harness.core.units import FOREVER
from harness.core.verdict import Anomaly
from harness.core.walks import short_name

MOST_FILES = 3


def broken_file(record: RunRecord, anomaly: Anomaly) -> str:
    """Sentences about the file behind a violation. Empty if nothing points to one."""
    if anomaly.kind in (findings.DOES_NOT_START_AGAIN, findings.SERVER_CRASHED):
        return _behind_exit(record, anomaly) if anomaly.nodes else ""
    return _in_complaint(record, anomaly)


def _behind_exit(record: RunRecord, anomaly: Anomaly) -> str:
    """A sentence about the power loss behind a server's exit. Empty if there is no evidence.

    The server must name an emptied file, or never have worked again after the loss.
    """
    node = anomaly.nodes[0]
    dead_ns = dead_since(record, anomaly) or anomaly.at_ns or 0
    suspect = suspect_of(record.faults, node, dead_ns, anomaly.detail)
    if suspect is None:
        return ""
    words = _loss_words(suspect, node)
    if suspect.is_evident:
        return f"{words}."
    # A server still answers for a moment after the harness has decided to end it.
    restart_ns = suspect.span.end_ns or suspect.span.start_ns
    has_worked = any(at_ns > restart_ns for at_ns in signs_of_life(record, node))
    return "" if has_worked else f"{words}, and {node} has not answered since."


def _in_complaint(record: RunRecord, anomaly: Anomaly) -> str:
    """A sentence about a warning or an error that names a file which its node has lost.

    Only power losses before the violation count. The result is empty if no line fits.
    """
    losses = (
        (fault, span)
        for fault in reversed(record.faults)
        for span in fault.spans(Effect.POWER_LOST)
        if span.emptied and span.start_ns <= (anomaly.at_ns or FOREVER)
    )
    complaints: dict[str, list[str]] = {}
    for fault, span in losses:
        node = span.nodes[0]
        if node not in complaints:
            lines = reversed(ESCAPE.sub("", record.logs.get(node, "")).splitlines())
            complaints[node] = [line for line in lines if level_of(line) >= Level.WARNING]
        for path in span.emptied:
            line = next((line for line in complaints[node] if names_file(line, path)), "")
            if line:
                suspect = Suspect(fault, span, (path,), are_named=True, are_emptied=True)
                return f"{_loss_words(suspect, node)}, and {node} logged “{quoted(line)}”."
    return ""


def _loss_words(suspect: Suspect, node: str) -> str:
    names = [without_folders(path) for path in suspect.files[:MOST_FILES]]
    files = listed([*names, "more"] if len(suspect.files) > MOST_FILES else names)
    did = f"emptied {files}" if suspect.are_emptied else f"undid a change of {files}"
    return f"The power loss of {node} ({short_name(suspect.fault)}) {did}"
