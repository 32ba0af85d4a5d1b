"""The three lines with which each view of a finding begins. They have facts, and no guess."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import groupby
from math import inf
from typing import NamedTuple

from harness.analysis.dead_servers import dead_since, exit_times
from harness.analysis.leaders import new_leaders
from harness.analysis.operation_context import (
    STALLS,
    circumstances,
    culprit_of,
    cut_off_since,
    end_of,
    leaders_at,
    named_by,
    role_at,
    standing,
    write_of,
)
from harness.analysis.power_losses import names_file, undone_words
from harness.analysis.reachability import isolations
from harness.columns.selections import called_within
from harness.core import findings
from harness.core.effects import DATA_LOSS, Effect, EffectSpan, damaged_name
from harness.core.faults import FaultRecord
from harness.core.operations import Operation, Outcome, is_answer
from harness.core.results.harms import Harm
from harness.core.run import RunRecord
from harness.core.units import SECOND, show_ms
from harness.core.verdict import Anomaly, gravity
from harness.core.walks import short_name
from harness.reports.words import clean, joined, shorten, without_middle

LONGEST_CALL = 40
LONGEST_PATH = 60
LONGEST_ERROR = 80
AROUND_NS = 2 * SECOND
MOST_EVENTS = 3
_EXITS = findings.DOES_NOT_START_AGAIN, findings.SERVER_CRASHED
_EVENTS = {
    Effect.POWER_LOST: "lost its power",
    Effect.SHUT_DOWN: "was stopped",
    Effect.DOWN: "was killed",
    Effect.PAUSED: "was paused",
    Effect.DISK_FAILING: "had a disk error",
    Effect.DISK_EMPTIED: "lost its disk",
    Effect.VOTE_LOST: "was removed from the members",
}
"""Of effects that begin together, the first one in this table is named."""


class Evidence(NamedTuple):
    """Sentences about a violation. Each may be empty.

    Attributes:
        actor: which node did what, in which role.
        file: which file is damaged, and how.
        option: which option would apply. It concerns only the tester.
    """

    actor: str = ""
    file: str = ""
    option: str = ""


def evidence_of(record: RunRecord, anomaly: Anomaly, harm: Harm | None = None) -> Evidence:
    """Collects the facts about a violation. ``harm`` is the harm of the violation's finding.

    Violations in traces, transactions and searches of crash states have their own accounts, so they
    get only the option. So do those in a recorded history.
    """
    option = _option(record, anomaly, harm)
    if not record.plan or anomaly.moments or anomaly.transactions or record.plan.searches_crashes:
        return Evidence(option=option)
    read = None if anomaly.kind in STALLS else culprit_of(record, anomaly)
    if read:
        refused = (call for call in named_by(record, anomaly) if call.outcome is Outcome.FAIL)
        write = write_of(record, anomaly) or next((it for it in refused if it != read), None)
        since_ns = write.start if write else read.start
        node = read.node
        until_ns = end_of(read)
        actor = _of_answer(record, read, write)
        if actor and gravity(anomaly.kind) == gravity(findings.STALE_READ):
            actor += _last_change(record, until_ns)
    else:
        node = next(iter(anomaly.nodes), None)
        since_ns = 0
        until_ns = dead_since(record, anomaly) or anomaly.at_ns or record.duration_ns
        actor = _of_service(record, anomaly, node, until_ns)
    file = _file(record, anomaly, node, since_ns, until_ns) if node else ""
    return Evidence(*(clean(words) for words in (actor, file, option)))


def _of_answer(record: RunRecord, read: Operation, write: Operation | None) -> str:
    """Says which node gave the wrong answer, which one got the ``write``, and their faults.

    Empty if there is only one node, or if the node of the answer is unknown.
    """
    assert record.plan
    if not read.node or len(record.plan.nodes) < 2:
        return ""
    words = circumstances(record, read)[0]
    if not (write and write.node):
        return words + _before(record, read.node, end_of(read))
    write_words = without_middle(write.words(), LONGEST_CALL)
    role = role_at(record, write.node, write.start)
    at_ns = end_of(write)
    leader = "the leader " if role and role.role == "leader" else ""
    verb = "acknowledged" if write.outcome is Outcome.OK else "refused"
    is_cut_off = cut_off_since(record, write.node, at_ns) is not None
    words += f" “{write_words}” had been {verb} by {leader}{write.node}"
    words += ", which was cut off" if is_cut_off else ""
    words += f", with “{_error(write.error)}”." if write.error else "."
    nodes = dict.fromkeys((read.node, write.node))
    between = (_events(record, node, write.start, end_of(read)) for node in nodes)
    events = "; ".join(filter(None, between))
    return f"{words} Between its call and the answer, {events}." if events else words


def _last_change(record: RunRecord, at_ns: int) -> str:
    """A further sentence about the last new leader or restart before an answer, if there is one."""
    changes = [
        (span.start, f"{span.node} was seen as the new leader")
        for span in new_leaders(record.roles)
    ]
    for node, times in exit_times(record).items():
        changes += ((exit_ns, f"{node} exited") for exit_ns in times)
    for fault in record.faults:
        spans = fault.spans(Effect.DOWN)
        if restarted := [span for span in spans if span.end_ns and span.end_ns < at_ns]:
            changes.append(_restart(record, restarted))
    if not (earlier := [change for change in changes if change[0] < at_ns]):
        return ""
    change_ns, words = max(earlier)
    return f" {show_ms(at_ns - change_ns)} before the answer, {words}."


def _restart(record: RunRecord, spans: Sequence[EffectSpan]) -> tuple[int, str]:
    """The time of the last restart, and a clause about it. In ``spans``, servers were down."""
    last = max(spans, key=lambda span: span.end_ns or 0)
    end_ns = last.end_ns or 0
    together = (span for span in spans if span.overlaps(last.start_ns, end_ns) or span is last)
    nodes = sorted({node for span in together for node in span.nodes})
    if len(nodes) > 1:
        return end_ns, f"the last of {joined(nodes, 'and')} was restarted"
    has_led = any(span.node in nodes for span in leaders_at(record, last.start_ns - 1))
    return end_ns, f"{'the former leader ' if has_led else ''}{nodes[0]} was restarted"


def _of_service(record: RunRecord, anomaly: Anomaly, node: str | None, at_ns: int) -> str:
    """Describes a loss of service: the exit of ``node``, its outage, or an outage of all nodes.

    Empty for other violations, and if there is only one node.
    """
    assert record.plan
    if len(record.plan.nodes) < 2 or Harm.of(anomaly.kind) is not Harm.NO_SERVICE:
        return ""
    if node and anomaly.kind in _EXITS:
        spans = (it for it in record.roles if it.node == node and it.start < at_ns)
        last = max((it for it in spans if it.role != "down"), key=lambda it: it.end, default=None)
        who = _who(record, node, last.start) if last else node
        return f"{who} exited {show_ms(at_ns)} into the run.{_before(record, node, at_ns)}"
    leaders = tuple(sorted({span.node for span in leaders_at(record, at_ns - 1)}))
    leadership = ""
    if any(span.role == "leader" for span in record.roles):
        leadership = (
            f"During the outage, {joined(leaders, 'and') or 'no node'} claimed to be the leader."
        )
    if not node or len(anomaly.nodes) == len(record.plan.nodes):
        return f"{leadership}{_refusal(record, None, at_ns)}".strip()
    unserved = f"{node} served no {anomaly.unserved or 'call'}.{_refusal(record, node, at_ns)}"
    return f"{unserved}{_before(record, node, at_ns)} {leadership}".strip()


def _refusal(record: RunRecord, node: str | None, at_ns: int) -> str:
    """A further sentence with the most frequent error of the calls around a moment of an outage."""
    calls = called_within(record.history.operations, [(at_ns - AROUND_NS, at_ns + AROUND_NS)])
    errors = Counter(
        call.error
        for call in calls
        if call.error and not is_answer(call.outcome, call.error)
        if node in (None, call.node)
    )
    return f" Most failed calls got “{_error(errors.most_common(1)[0][0])}”." if errors else ""


def _error(error: str) -> str:
    return without_middle(error, LONGEST_ERROR)


def _before(record: RunRecord, node: str, at_ns: int) -> str:
    """A further sentence about the last faults of a node."""
    events = _events(record, node, 0, at_ns)
    return events and f" Before that, {events}."


def _who(record: RunRecord, node: str, at_ns: int) -> str:
    """A node with its role and its links, as the subject of a sentence."""
    facts = standing(record, node, at_ns)
    return f"{node}, which {facts}," if facts else node


def _events(record: RunRecord, node: str, since_ns: int, until_ns: int) -> str:
    """A clause about the last faults of a node in a period. Empty if it had none."""
    assert record.plan
    by_time: dict[int, str] = {}
    for kind, words in _EVENTS.items():
        for _, span in _spans(record, node, kind):
            if span.overlaps(since_ns, until_ns + 1):
                is_named = kind is Effect.DISK_FAILING and span.detail
                file = f" on {without_middle(span.detail, LONGEST_PATH)}" if is_named else ""
                by_time.setdefault(span.start_ns, words + file)
    for exit_ns in exit_times(record).get(node, ()):
        if since_ns <= exit_ns < until_ns:
            by_time.setdefault(exit_ns, "exited and was restarted")
    for cut in isolations(record.faults, record.plan.nodes):
        if cut.node == node and since_ns < cut.until <= until_ns:
            by_time.setdefault(cut.since, "was cut off")
    in_order = (by_time[at_ns] for at_ns in sorted(by_time))
    without_repeats = [words for words, _ in groupby(in_order)]
    return f"{node} {', then '.join(without_repeats[-MOST_EVENTS:])}" if without_repeats else ""


def _spans(
    record: RunRecord, node: str, *kinds: Effect
) -> Iterator[tuple[FaultRecord, EffectSpan]]:
    return ((fault, span) for fault in record.faults for span in fault.spans(*kinds, node=node))


def _file(record: RunRecord, anomaly: Anomaly, node: str, since_ns: int, until_ns: int) -> str:
    """A sentence about what faults did to the files of a node in a period. May be empty.

    It prefers a broken file that the server's message names. Next come the last damage to the disk,
    the last broken file, and the last changes that a power loss undid.
    """
    spans = _spans(record, node, Effect.POWER_LOST, *DATA_LOSS)
    harms = [(fault, span) for fault, span in spans if since_ns <= span.start_ns <= until_ns]
    broken = [(fault, path, how) for fault, span in harms for path, how in reversed(span.broken)]
    named = [(fault, path, how) for fault, path, how in broken if names_file(anomaly.detail, path)]
    damages = [(fault, span) for fault, span in harms if span.kind in DATA_LOSS and span.detail]
    if damages and not named:
        fault, span = damages[-1]
        return shorten(f"{node} got damage ({short_name(fault)}): {span.detail}.")
    if not broken:
        losses = [(fault, span) for fault, span in harms if span.detail]
        if not losses:
            return ""
        fault, span = losses[-1]
        return shorten(
            f"The power loss of {node} ({short_name(fault)}) undid {undone_words(span)}."
        )
    fault, path, how = (named or broken)[-1]
    name = without_middle(path, LONGEST_PATH)
    copy = f"nodes/{node}/{damaged_name(path)}"
    words = f"After the power loss of {node} ({short_name(fault)}), its file {name} was {how}."
    is_kept = anomaly.kind in _EXITS and (record.folder / copy).is_file()
    return f"{words} The run's folder has it as {copy}." if is_kept else words


def _option(record: RunRecord, anomaly: Anomaly, harm: Harm | None) -> str:
    """Names the option with which a run gets past servers that do not survive an early loss."""
    advice = "To look for other bugs, pass --settled."
    if harm is Harm.NEW_NODE:
        return f"Only the first start of a node is affected. {advice}"
    if anomaly.kind not in (*STALLS, *_EXITS):
        return ""
    node = next(iter(anomaly.nodes), None)

    def has_started_since(since_ns: float) -> bool:
        return anomaly.kind == findings.DOES_NOT_START_AGAIN and any(
            call.node == node and call.start > since_ns and call.outcome is Outcome.OK
            for call in record.history.operations
            if not call.call.function.local
        )

    for fault in record.faults:
        for span in fault.spans(Effect.FIRST_START_LOST, node=node):
            is_before_violation = span.start_ns <= (anomaly.at_ns or inf)
            if is_before_violation and not has_started_since(span.end_ns or inf):
                return (
                    f"{span.nodes[0]} had not synced {span.detail} since its first start. {advice}"
                )
    return ""
