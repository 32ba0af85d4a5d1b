"""A server that does not start, for an accepted reason, gets other files.

:mod:`harness.agent.disk.repairs` chooses them, and the watch of the processes starts the server
again. Faults see it as running meanwhile. An exit with any other message ends the tries, and is
judged as usual.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from harness.analysis.exits import Exited
from harness.analysis.failed_starts import failed_start
from harness.core.capabilities.power import RepairsCrashes
from harness.core.errors import HarnessError
from harness.core.faults import FaultRecord
from harness.core.plan import RunSpec
from harness.core.service_events import Recovery, Repair
from harness.core.units import SECOND
from harness.core.util.reference_counts import MAY_EXIT_LATER
from harness.core.verdict import Anomaly
from harness.engine.liveness.exits import Exits
from harness.engine.liveness.recovery import watch_s

MOST_TRIES = 10
"""After one crash, a server gets at most this many further starts."""


class KnownFailures(NamedTuple):
    """What a run may repair.

    Attributes:
        symptom_of: the symptom of a failed start after some faults. Empty unless it is accepted.
        may_lose_writes: whether the run has faults that lose unsynced data.
    """

    symptom_of: Callable[[Anomaly, Sequence[FaultRecord]], str]
    may_lose_writes: bool


@dataclass(slots=True)
class _Server:
    """What has happened to a server since its last crash."""

    started_ns: int | None = None
    tries: int = 0
    repairs: list[Repair] = field(default_factory=list)
    symptom: str = ""
    """That of its last exit."""


class Repairs:
    """Decides which exits are repaired, and counts them."""

    def __init__(
        self, exits: Exits, disks: RepairsCrashes, known: KnownFailures, recovery_s: float
    ) -> None:
        self._exits, self._injector, self._disks = exits, exits.injector, disks
        self._known, self._start_s = known, watch_s(recovery_s)
        self._servers = defaultdict[str, _Server](_Server)
        self._earlier: list[Repair] = []

    def note_start(self, node: str) -> None:
        """Notes that a server starts again."""
        self._servers[node].started_ns = self._injector.journal.now()

    def note_end(self, node: str) -> None:
        """Notes that the harness ends a server, so that its next failure is a new one."""
        self._earlier += self._servers.pop(node, _Server()).repairs

    async def repair(self, node: str, exited: Exited) -> bool:
        """Changes the files of a server whose start has failed for an accepted reason.

        Returns whether it did, so that the server should start again.
        """
        injector = self._injector
        server = self._servers[node]
        now_ns = injector.journal.now()
        faults = [*injector.records.values()]
        if server.started_ns is None or now_ns > server.started_ns + self._start_s * SECOND:
            self.note_end(node)
            return False
        if node in injector.claims.of(MAY_EXIT_LATER).of_others(""):
            return False  # It may refuse damaged files, and their fault repairs them.
        anomaly = failed_start(faults, node, exited, now_ns, now_ns)
        symptom = self._known.symptom_of(anomaly, faults)
        is_repeated = symptom == server.symptom
        server.symptom = symptom
        # A client may have been served by other nodes, so a second such exit counts in any case.
        if not symptom or (self._exits.has_served(node, server.started_ns) and not is_repeated):
            return False
        is_new = not server.repairs or server.repairs[-1].symptom != symptom
        words = await self._try(node, anomaly, is_new=is_new)
        if not words:
            self._give_up(server)
            return False
        if is_new:
            ended = exited.recorded(node, now_ns)
            server.repairs.append(Repair(ended, symptom, server.started_ns, now_ns, words))
        else:
            server.repairs[-1] = replace(server.repairs[-1], tried_ns=now_ns, words=words)
        failed = "did not start, for an accepted reason" if is_new else "still did not start"
        injector.repairs.append(f"{node} {failed}, so the harness {words}.")
        return True

    async def _try(self, node: str, anomaly: Anomaly, *, is_new: bool) -> str:
        """Makes the next repair, and describes it. Empty if there is none, or no try is left."""
        self._servers[node].tries += 1
        if self._servers[node].tries <= MOST_TRIES:
            with suppress(HarnessError):  # A container may have no data folder.
                return await self._disks.repair_crash(node, anomaly.message, is_new=is_new)
        return ""

    def _give_up(self, server: _Server) -> None:
        """The other checks report a server that stays dead. Its tries were no repairs."""
        server.tries, server.repairs = MOST_TRIES, []

    @property
    def made(self) -> list[Repair]:
        """The repairs so far, in order."""
        latest = (repair for server in self._servers.values() for repair in server.repairs)
        return sorted([*self._earlier, *latest], key=lambda repair: repair.failed.at_ns)


async def repairs_of(exits: Exits, known: KnownFailures | None, spec: RunSpec) -> Repairs | None:
    """Prepares the disks. None if no failure is known, or if the runtime cannot repair one."""
    disks = getattr(exits.injector.cluster, "disks", None)
    if not (known and isinstance(disks, RepairsCrashes)):
        return None
    await disks.keep_crashes(
        has_sockets=not spec.is_embedded, may_lose_writes=known.may_lose_writes
    )
    return Repairs(exits, disks, known, spec.recovery_timeout_s)


async def recovered_after_repairs(
    recover: Callable[[], Awaitable[Recovery]], repairs: Sequence[str]
) -> Recovery:
    """Calls ``recover``, and calls it again if it fails while the list of ``repairs`` grows."""
    while True:
        before = len(repairs)
        result = await recover()
        if not result.error or len(repairs) == before:
            return result
