"""Rules for servers that exit, forget their data or disturb the leader."""

from __future__ import annotations

import re
from collections.abc import Iterator

from harness.analysis.crash_log import fatal_line, quoted_at
from harness.analysis.dead_servers import dead_since
from harness.analysis.operation_context import (
    STALLS,
    cut_off_since,
    named_by,
)
from harness.analysis.power_losses import undone_words
from harness.checker.anomalies.results import listed
from harness.checker.causes.broken_files import broken_file
from harness.checker.causes.durability import DAMAGE, crashes_of_all
from harness.checker.causes.stalls import last_crash
from harness.core import findings
from harness.core.faults import Effect, FaultRecord
from harness.core.results import causes
from harness.core.results.causes import Cause
from harness.core.run import RunRecord
from harness.core.units import show_ms
from harness.core.verdict import Anomaly
from harness.core.walks import short_name

LAST_WORDS = 180
"""A cause quotes at most this many characters of a line in a server's log."""
MOST_LOSSES = 2
_MOST_QUOTED_NODES = 3

_FOLDERS = re.compile(r"(?<!\S)/(?:[^\s/]+/){3,}")
"""The folders of a long path, which would leave no room for the error."""


def lost_disk(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a node lost its disk and rejoined with its old identity."""
    if anomaly.kind not in (findings.COMMITTED_ENTRY_FORGOTTEN, findings.TERM_WENT_BACK):
        return None
    node = _node(anomaly)
    at_ns = anomaly.at_ns or 0
    before = (fault for fault in record.faults if (fault.began_ns or 0) <= at_ns)
    emptied = (fault for fault in before if node in fault.nodes_with(Effect.DISK_EMPTIED))
    as_same_member = [fault for fault in emptied if node not in fault.nodes_with(Effect.VOTE_LOST)]
    if not as_same_member:
        return None
    words = (
        f"{node} lost its disk ({short_name(as_same_member[-1])}) and rejoined as the same member, "
        "not as a new one. The votes and entries that it had confirmed before are gone."
    )
    return Cause(causes.LOST_DISK, node, at_ns, (words,))


def elections_while_cut_off(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a node that was cut off started one election after the other."""
    node = _node(anomaly)
    at_ns = anomaly.at_ns or 0
    since = cut_off_since(record, node or "", at_ns)
    if anomaly.kind != findings.NO_PRE_VOTE or since is None:
        return None
    words = (
        f"{node} had been cut off from the majority for {show_ms(at_ns - since)}. When it is "
        "connected again, its higher term makes the leader step down."
    )
    return Cause(findings.NO_PRE_VOTE, node, at_ns, (words,))


def exits(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a server exits after each start. The log of its last start gives the reason."""
    if anomaly.kind != findings.DOES_NOT_START_AGAIN or not anomaly.steps:
        return None
    reason = _FOLDERS.sub("…/", anomaly.steps[-1])
    reason = reason if len(reason) <= LAST_WORDS else f"{reason[: LAST_WORDS - 1]}…"
    words = f"The server on {_node(anomaly) or 'a node'} exits on its own; {reason}"
    if guess := broken_file(record, anomaly):
        evidence: tuple[str, ...] = (f"{guess} {words}",)
    else:
        evidence = (words, *_harm_to_files(record, anomaly))
    return Cause(causes.EXITS, _node(anomaly), anomaly.at_ns, evidence)


def _harm_to_files(record: RunRecord, anomaly: Anomaly) -> Iterator[str]:
    """What the last power losses of a dead server have undone.

    A server may survive one start with a damaged file, and fail at the next.
    """
    node = _node(anomaly)
    dead_ns = dead_since(record, anomaly) or anomaly.at_ns or 0
    losses = sorted(
        (span.start_ns, short_name(fault), undone_words(span))
        for fault in record.faults
        for span in fault.spans(Effect.POWER_LOST, node=node)
        if span.detail and span.start_ns <= dead_ns
    )
    for _, name, detail in losses[-MOST_LOSSES:]:
        yield f"The power loss of {node} ({name}) undid {detail}."


def file_behind_harm(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: a power loss has broken a file. Outages and failed starts have rules of their own."""
    if anomaly.kind in (*STALLS, findings.DOES_NOT_START_AGAIN):
        return None
    words = broken_file(record, anomaly)
    return Cause(evidence=(words,)) if words else None


def logged_error(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: the system does not serve, after a fatal error in a log or after a crash."""
    if anomaly.kind not in STALLS:
        return None
    quotes = {}
    for node, log in record.logs.items():
        lines = log.splitlines()
        if (place := fatal_line(lines)) is not None:
            quotes[node] = f"{node} logged “{quoted_at(lines, place)}”."
    words = " ".join([*quotes.values()][:_MOST_QUOTED_NODES])
    if not quotes and anomaly.kind == findings.NO_PROGRESS_AFTER_THE_HEAL:
        words = last_crash(record)
    return Cause(node=next(iter(quotes), None), evidence=(words,)) if words else None


def counter_in_memory(record: RunRecord, anomaly: Anomaly) -> Cause | None:
    """Rule: ids or tokens repeat or go back, and each time all servers were down in between."""
    kinds = (findings.ID_GIVEN_TWICE, findings.TOKEN_GIVEN_TWICE, findings.TOKEN_WENT_BACK)
    if anomaly.kind not in kinds or any(fault.spans(*DAMAGE) for fault in record.faults):
        return None
    crashes = crashes_of_all(record)

    def between(one: Anomaly) -> FaultRecord | None:
        """The first crash of all servers between the answers that a violation names."""
        ends = [call.end or 0 for call in named_by(record, one)] or [0]
        return next((fault for at, fault in crashes if min(ends) < at < max(ends)), None)

    alike = (
        other for result in record.results for other in result.anomalies if other.kind in kinds
    )
    crash = between(anomaly)
    if crash is None or not all(map(between, alike)):
        return None
    crashed = listed(sorted(crash.nodes_with(Effect.DOWN)))
    words = (
        f"In between, {crashed} crashed ({short_name(crash)}), and no other node took "
        "over. The servers keep their counter only in memory, or do not sync it to disk."
    )
    return Cause(causes.NOT_ON_DISK, None, crash.began_ns, (words,))


def _node(anomaly: Anomaly) -> str | None:
    return next(iter(anomaly.nodes), None)
