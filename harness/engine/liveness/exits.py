"""Records the servers that end although the harness did not end them, with their circumstances.

A later fault may restart such a server, so the end of the run does not show what happened.
"""

from __future__ import annotations

import asyncio
import errno
import os
import shutil
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace

from harness.analysis.exits import EXPECTED, Exited, exit_words, kind_of_exit
from harness.analysis.service import is_served_by
from harness.core.cluster import ExplainsExits, Supervised
from harness.core.cluster.node_logs import log_size
from harness.core.cluster.services import possible_jobs, service_names
from harness.core.effects import Effect
from harness.core.errors import DiskFull, EnvironmentFailure
from harness.core.faults import FaultRecord
from harness.core.protocols import StaysUp
from harness.core.service_events import LATE_EXIT_NS, ServerExit, Setting, Shortage
from harness.core.traits import NemesisTraits
from harness.core.units import FOREVER, SECOND
from harness.core.util.reference_counts import MAY_EXIT, MAY_EXIT_LATER
from harness.core.walks import ordinary_faults
from harness.engine.faults.injection import Injector

AFTERMATH_NS = 30 * SECOND
"""How long after any fault a server may still give up, for example because its lease expired."""
NEARLY_FULL_BYTES = 16 << 20
"""With less free space, the disk may just have been full, until another run has freed some."""

_OF_A_CRASH = frozenset(
    {
        Effect.DOWN,
        Effect.SHUT_DOWN,
        Effect.POWER_LOST,
        Effect.FIRST_START_LOST,
        Effect.RESTARTED,
        Effect.CONFINED,
    }
)
_OUT_OF_SERVICE = (
    Effect.DOWN,
    Effect.RESTARTED,
    Effect.PAUSED,
    Effect.INTERRUPTED,
    Effect.SYNCS_HELD,
    Effect.DISK_FAILING,
)


@dataclass(slots=True)
class Exits:
    """The exits of one run.

    Attributes:
        exact: whether exits are reported at once, as in a simulation.
        has_lacked_memory: whether the kernel has just killed a process.
    """

    injector: Injector
    exact: bool
    has_lacked_memory: Callable[[], bool] = lambda: False
    found: list[ServerExit] = field(default_factory=list)
    _kinds: list[str] = field(default_factory=list)
    _asking: list[asyncio.Task[None]] = field(default_factory=list)
    _read_bytes: dict[str, int] = field(default_factory=dict)

    def add_next(self, node: str) -> None:
        """Records an exit that only the output since the node's last exit can explain."""
        self.add(node, self._read_bytes.get(node, 0))
        self._read_bytes[node] = log_size(self.injector.cluster.home(node) / "log.txt")

    def add_in_tear_down(self, node: str) -> None:
        """Records an exit during the tear-down, but only if space or memory has run out.

        Other exits are not judged then. But on a full disk, the server's trace may lack its end.
        """
        if self._shortage(node):
            self.add_next(node)

    def add(
        self,
        node: str,
        log_offset: int = 0,
        *,
        restarted: bool = False,
        exit_code: int | None = None,
        started_ns: int = 0,
        in_set_up: bool = False,
    ) -> ServerExit:
        """Records an exit. The server's output begins at ``log_offset`` in the log of its node.

        ``restarted`` means that something other than the harness has already started a new server.
        ``started_ns`` is when the server had started. ``in_set_up`` means that the exit came before
        the load, when the other servers were still starting.
        """
        journal = self.injector.journal
        cluster, target = self.injector.cluster, self.injector.target
        processes = cluster.processes
        exited = Exited.at(cluster, node, log_offset, exit_code)
        hit_by = self._hit_by(node)
        follows = "" if hit_by or exited.is_bug else self._disturbed_by(node)
        started_ns = started_ns or max((at_ns for at_ns, _ in self._of(node)), default=0)
        has_started = not started_ns or self.has_served(node, started_ns)
        is_retried = restarted or isinstance(processes, Supervised) or not has_started
        has_early_start = in_set_up and len(cluster.nodes) > 1
        setting = Setting(
            was_hit=bool(hit_by),
            lost_service=bool(follows),
            misses_peer=is_retried and (has_early_start or self._misses_peer(node)),
            stays_up=isinstance(target, StaysUp) and target.stays_up,
            may_be_job=exit_code == 0 and node in possible_jobs(cluster),
            was_disturbed=self.injector.is_delayed
            or any(self._is_recent(fault, AFTERMATH_NS) for fault in self.injector.started),
            may_be_cut_off=self.injector.is_delayed or self._may_be_cut_off(node),
            # A supervisor also ends servers for its own reasons, such as a failed probe.
            is_doubtful=(restarted and not exited.has_failed)
            or isinstance(processes, Supervised)
            or not has_started,
            shortage=self._shortage(node),
        )
        ended = exited.recorded(node, journal.now())
        found = ServerExit(len(self.found), ended, setting, exited.signal, hit_by, follows)
        kind = kind_of_exit(found)
        # A server that cannot start may be restarted hundreds of times.
        is_news = not hit_by and kind not in (other for _, other in self._of(node))
        self.found.append(found)
        self._kinds.append(kind)
        journal.publish(found)
        if setting.shortage:
            self.injector.end_load()
        elif is_news and isinstance(processes, ExplainsExits):
            self._asking.append(asyncio.create_task(self._explain(found, processes)))
        elif is_news:
            journal.note(f"{exit_words(found)}.")
        return found

    async def _explain(self, found: ServerExit, supervisor: ExplainsExits) -> None:
        """Runs in the background, because a supervisor reports an exit only seconds later."""
        explained = replace(found, reason=await supervisor.why_ended(found.ended.node))
        self.injector.journal.publish(explained)
        self.injector.journal.note(f"{exit_words(explained)}.")

    async def await_reasons(self) -> None:
        """Waits for the supervisor's reasons for the exits so far."""
        for task in list(self._asking):
            await task

    def _shortage(self, node: str) -> Shortage:
        with suppress(OSError):
            if shutil.disk_usage(self.injector.cluster.home(node)).free < NEARLY_FULL_BYTES:
                return "space"
        return "memory" if self.has_lacked_memory() else ""

    def require_no_shortage(self) -> None:
        """Raises EnvironmentFailure if a server has ended for lack of memory or space."""
        for found in self.found:
            if not found.setting.shortage:
                continue
            node = found.ended.node
            if found.setting.shortage == "space":
                raise DiskFull(str(self.injector.cluster.home(node)), os.strerror(errno.ENOSPC))
            raise EnvironmentFailure(
                f"Memory ran out, and the kernel killed {node}. Free some memory on this machine, "
                "or raise the memory limit of its container."
            )

    def _of(self, node: str) -> list[tuple[int, str]]:
        """The time and the kind of each exit of a node."""
        pairs = zip(self.found, self._kinds, strict=True)
        return [(one.ended.at_ns, kind) for one, kind in pairs if one.ended.node == node]

    def _may_be_cut_off(self, node: str) -> bool:
        """Whether recent faults have done more than end this server or a minority."""
        injector = self.injector
        down = set[str]()
        for fault in ordinary_faults([*injector.records.values()]):
            if not (self._is_recent(fault.id, LATE_EXIT_NS) or self._still_fails(node, fault.id)):
                continue
            effects = {span.kind for span in fault.spans()}
            is_only_crash = Effect.DOWN in effects and effects <= _OF_A_CRASH
            if not is_only_crash:
                return True
            down.update(fault.nodes_with(Effect.DOWN))
        is_beginning = bool(injector.started.keys() - injector.records.keys())
        lacks_majority = 2 * len(down - {node}) >= len(injector.cluster.nodes)
        return is_beginning or lacks_majority

    def _misses_peer(self, node: str) -> bool:
        """Whether a fault keeps another server from this one, or that server is not back yet."""
        held_down = self.injector.claims.of(Effect.DOWN).of_others("")
        if held_down - {node}:  # A kill may have no record yet.
            return True
        for fault in ordinary_faults([*self.injector.records.values()]):
            links = (link for span in fault.spans(Effect.CUT) for link in span.links)
            peers = {end for link in links if node in link for end in link}
            peers.update(fault.nodes_with(*_OUT_OF_SERVICE))
            for peer in peers - {node}:
                if self._is_recent(fault.id, LATE_EXIT_NS) or self._still_fails(peer, fault.id):
                    return True
        return False

    def _hit_by(self, node: str) -> tuple[str, ...]:
        """The faults that have given this server a reason to exit."""
        late_ns = 0 if self.exact else LATE_EXIT_NS
        faults = []
        for kind in (MAY_EXIT_LATER, MAY_EXIT):
            for fault, nodes in self.injector.claims.of(kind).by_fault.items():
                if node not in nodes:
                    continue
                is_lasting = kind == MAY_EXIT_LATER
                if is_lasting or self._is_recent(fault, late_ns) or self._still_fails(node, fault):
                    faults.append(fault)
        return tuple(faults)

    def _disturbed_by(self, node: str) -> str:
        """The latest fault that has disturbed another service, or the node's connections to one.

        An application may use a dead connection much later. A member of a cluster gets less time
        for its first exit, so that its own bugs still show.
        """
        injector, aiming = self.injector, self.injector.aiming
        services = service_names(aiming.spec.services)
        if not services:
            return ""
        within_ns = max(AFTERMATH_NS, round(aiming.spec.recovery_timeout_s * SECOND))
        has_followed_before = any(found.follows for found in self.found if found.ended.node == node)
        if aiming.voters((node,)) and not has_followed_before:
            within_ns = LATE_EXIT_NS
        for fault, reach in reversed(aiming.reach.items()):
            record = injector.records.get(fault)
            hit = reach
            if record and not NemesisTraits.of(injector.nemeses[record.kind]).sees_all_services:
                hit = record.nodes_with() or reach
            hits_other_service = any(services.get(other) != services.get(node) for other in hit)
            if hits_other_service and self._is_recent(fault, within_ns):
                return fault
        return ""

    def _still_fails(self, node: str, fault: str) -> bool:
        """Whether a real server has served nothing since a recent fault ended.

        A server may need long to shut down after an error, for example if it waits for its workers.
        """
        if self.exact or not self._is_recent(fault, AFTERMATH_NS):
            return False
        record = self._record_of(fault)
        return not self.has_served(node, (record and record.ended_ns) or 0)

    def has_served(self, node: str, since_ns: int) -> bool:
        """Whether a node has answered a call that began after a time."""
        calls = reversed(self.injector.journal.operations)
        return any(is_served_by(call, node) and call.start > since_ns for call in calls)

    def _record_of(self, fault: str) -> FaultRecord | None:
        """A part such as ``U1.2`` may have only the record of its whole fault."""
        records = self.injector.records
        return records.get(fault) or records.get(fault.partition(".")[0])

    def _is_recent(self, fault: str, within_ns: int) -> bool:
        """Whether a fault is still in force, or has ended at most ``within_ns`` ago."""
        # A fault that is beginning has no record yet.
        record = self._record_of(fault)
        if record is None or record.ended_ns is None or not record.undone:
            return True
        return self.injector.journal.now() <= record.ended_ns + within_ns

    def failing_since_ns(self, node: str) -> int:
        """The time of a server's first unexpected exit since it last served, or else FOREVER."""
        times = (at_ns for at_ns, kind in self._of(node) if kind != EXPECTED)
        answers = (
            call for call in reversed(self.injector.journal.operations) if is_served_by(call, node)
        )
        served_ns = next((call.start for call in answers), 0)
        return next((at_ns for at_ns in times if at_ns >= served_ns), FOREVER)

    def expected(self) -> set[str]:
        """The nodes whose latest exit had a harmless reason. An operator would restart them."""
        latest = {one.ended.node: kind for one, kind in zip(self.found, self._kinds, strict=True)}
        return {node for node, kind in latest.items() if kind == EXPECTED}
