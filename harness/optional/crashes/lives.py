"""Gives the disks a crash state, carries out a life, and keeps its file operations."""

from __future__ import annotations

from harness.analysis.detectors import excerpts
from harness.core.capabilities.crash_states import KILL, CrashState, SavedLog
from harness.core.errors import EnvironmentFailure
from harness.core.verdict import Verdict
from harness.optional.crashes.assertions import take_violation
from harness.optional.crashes.cluster_steps import ClusterSteps
from harness.optional.crashes.random_names import renamed
from harness.optional.crashes.servers import Servers
from harness.optional.crashes.steps import Steps
from harness.optional.crashes.timeline import DiskLog, Failure, Life, Timeline
from harness.optional.crashes.tour import Tour


async def live(
    servers: Servers, parent: Timeline, life: Life, log: str, *, patient: bool
) -> Timeline:
    """Carries out a life after a crash of ``parent``."""
    await rewind(servers, parent, life)
    timeline = parent.branch(life, log)
    await carry_out(servers, timeline, patient=patient)
    return timeline


async def rewind(servers: Servers, parent: Timeline, life: Life) -> None:
    """Gives the disks the files with which a life begins."""
    disk = servers.disk
    state = parent.in_log(life.state)
    cut_ns = parent.crash_time(life)
    await disk.return_to(parent.node, parent.log, state, life.synced, is_early=life.is_early)
    if life.is_alone:
        return
    for peer in map(parent.of, parent.peers):
        state = CrashState(peer.position_at(cut_ns), life.state.kind if life.moment else KILL)
        await disk.return_to(peer.node, peer.log, peer.in_log(state))


async def carry_out(servers: Servers, timeline: Timeline, *, patient: bool) -> SavedLog:
    """Makes the steps of a life until one fails, and kills the servers. Returns the victim's log.

    Only a ``patient`` life gives the servers the whole time that the user allows.
    """
    kind = Steps
    if servers.are_cluster:
        kind = Tour if timeline.life.is_tour else ClusterSteps
    await kind(servers, timeline, patient=patient).run()
    violation = take_violation(servers, timeline)
    failure = timeline.failure
    has_violation = failure is not None and failure.result.verdict is Verdict.INVALID
    if violation and not has_violation:
        timeline.failure = Failure(violation, is_certain=True)
    if not timeline.failure:
        for output in timeline.output:
            servers.reports.update(excerpts(output.text))
    return await save_logs(servers, timeline)


async def save_logs(servers: Servers, timeline: Timeline) -> SavedLog:
    """Keeps the file operations of a life that has ended. Returns the victim's log."""
    peers = [] if timeline.life.is_alone else timeline.peers
    for node in (*peers, timeline.node):
        asked_ns = timeline.now()
        offset = timeline.logs[node].offset
        saved = await servers.disk.save_log(node, timeline.log, offset)
        timeline.ended_ns = timeline.now()
        timeline.logs[node] = DiskLog(offset, renamed(saved.operations, servers.templates))
        disk_time_ns = saved.now_ns - timeline.origin_ns
        if not asked_ns <= disk_time_ns <= timeline.ended_ns:
            raise EnvironmentFailure("crash:every needs a node with the clock of this machine")
    return saved
