"""The check ``crashes``. :mod:`harness.analysis.exits` decides which exits are violations."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import replace

from harness.analysis.crash_log import quoted, telling_line
from harness.analysis.exits import CRASH, EXPECTED, UNEXPLAINED, Exited, exit_words, kind_of_exit
from harness.analysis.service import is_served_by
from harness.core import findings
from harness.core.effects import Effect
from harness.core.protocols import Evidence, Limits
from harness.core.service_events import Ended, Recovery, ServerExit, events_of, last_of
from harness.core.values import Value, freeze
from harness.core.verdict import CRASHES, REMARK, Anomaly, CheckResult, Doubt, Sign, Verdict

QUOTED = 8
SHOWN = 10

_CHANGE_DATA = (Effect.SYNC_LOST, Effect.DISK_DAMAGED, Effect.READS_FAILING)


class CrashCheck:
    """Finds servers that have ended although the harness did not end them."""

    name = CRASHES
    description = "A server ends only if a fault ends it or gives it a reason to exit."

    def check(self, evidence: Evidence, limits: Limits) -> CheckResult:  # noqa: ARG002
        """Runs the check."""
        exits = [
            server_exit for server_exit in exits_of(evidence) if not server_exit.setting.shortage
        ]
        by_kind = defaultdict[str, list[ServerExit]](list)
        listed = []
        for server_exit in exits:
            kind = kind_of_exit(server_exit)
            by_kind[kind].append(server_exit)
            listed.append(
                {"node": server_exit.ended.node, "at_ns": server_exit.ended.at_ns, "kind": kind}
            )
        crashes = by_kind[CRASH]
        figures: dict[str, Value] = {"violations": len(crashes), "exits": freeze(listed)}
        if followed := [server_exit for server_exit in exits if server_exit.follows]:
            figures[REMARK] = (
                f"{_first(followed)}, after {followed[0].follows} had disturbed another service. "
                "It was started again, as a supervisor would do."
            )
        elif waiting := [
            server_exit for server_exit in by_kind[EXPECTED] if server_exit.setting.misses_peer
        ]:
            figures[REMARK] = f"{_first(waiting)}, while another server was away. It returned."
        doubts = _doubts(by_kind[UNEXPLAINED], crashes, last_of(evidence.events, Recovery))
        if crashes:
            anomalies = tuple(map(_anomaly, crashes[:SHOWN]))
            reason = _first(crashes)
            return CheckResult(CRASHES, Verdict.INVALID, reason, anomalies, figures, doubts=doubts)
        if doubts:
            reason = f"no crash is proven, but {_first(by_kind[UNEXPLAINED])}"
            return CheckResult(CRASHES, Verdict.UNKNOWN, reason, figures=figures, doubts=doubts)
        reason = f"exits because of a fault: {len(by_kind[EXPECTED])}; no crash"
        return CheckResult(CRASHES, Verdict.VALID, reason, figures=figures)


def exits_of(evidence: Evidence) -> list[ServerExit]:
    """The exits of a run, with two facts that are known only at its end.

    These are whether the faults that hit the server only refused its writes, and whether a server
    that missed a peer has returned.
    """
    faults = {fault.id: fault for fault in evidence.faults}

    def only_refuses_writes(name: str, node: str) -> bool:
        # A part such as ``U1.2`` may have only the record of its whole fault.
        fault = faults.get(name) or faults.get(name.partition(".")[0])
        effects = {span.kind for span in fault.spans(node=node)} if fault else set()
        return Effect.DISK_FAILING in effects and effects.isdisjoint(_CHANGE_DATA)

    recovery = last_of(evidence.events, Recovery)

    def has_returned(ended: Ended) -> bool:
        """Whether the cluster became ready after an exit, or the node served a later call."""
        if recovery and not recovery.error and ended.at_ns < recovery.until_ns:
            return True
        calls = reversed(evidence.history.operations)
        return any(is_served_by(call, ended.node) and call.start > ended.at_ns for call in calls)

    def completed(one: ServerExit) -> ServerExit:
        is_mild = all(only_refuses_writes(name, one.ended.node) for name in one.hit_by)
        setting = replace(
            one.setting,
            only_refused_writes=bool(one.hit_by) and is_mild,
            misses_peer=one.setting.misses_peer and has_returned(one.ended),
        )
        return replace(one, setting=setting)

    latest = {one.number: one for one in events_of(evidence.events, ServerExit)}
    return [*map(completed, latest.values())]


def _doubts(
    unexplained: list[ServerExit], crashes: list[ServerExit], recovery: Recovery | None
) -> tuple[Doubt, ...]:
    """A doubt for each message of the unexplained exits.

    A server that has crashed or stays down is a violation instead. So its node and its message
    raise no doubt.
    """
    failed = [crash.ended for crash in crashes]
    if recovery:
        failed += [ended for ended in (recovery.gone, recovery.failed_start) if ended]
    reported_nodes = {ended.node for ended in failed}
    reported_messages = {Exited.of(ended).line for ended in failed}
    doubts: dict[str, Doubt] = {}
    for server_exit in unexplained:
        if server_exit.ended.node in reported_nodes:
            continue
        doubt = Doubt(
            Sign.EXIT,
            f"{exit_words(server_exit)}, and no fault is known to explain it.",
            "Read its log. If it exits on purpose, accept this.",
            nodes=(server_exit.ended.node,),
            detail=Exited.of(server_exit.ended).line,
        )
        if doubt.detail not in reported_messages:
            doubts.setdefault(doubt.detail, doubt)
    return tuple(doubts.values())[:SHOWN]


def _first(exits: list[ServerExit]) -> str:
    more = f" (and {len(exits) - 1} more)" if exits[1:] else ""
    return exit_words(exits[0]) + more


def _anomaly(crash: ServerExit) -> Anomaly:
    """The violation for a crash. It quotes the log from just before the most telling line."""
    sentence = f"{exit_words(crash)}."
    node = crash.ended.node
    exited = Exited.of(crash.ended)
    lines = exited.lines
    first = max(0, min(len(lines) - QUOTED, telling_line(lines) - 1))
    around = lines[first : first + QUOTED]
    anomaly = Anomaly(
        findings.SERVER_CRASHED,
        sentence,
        at_ns=crash.ended.at_ns,
        steps=(sentence, *(f"Log of {node}: {quoted(line)}" for line in around)),
        nodes=(node,),
        detail=exited.line,
    )
    return exited.known_by(anomaly)
