"""The check ``crashes``: finds servers that end although the harness did not end them.

A later fault may restart such a server, so the end of the run does not show what happened.
The module ``analysis.exits`` decides which exits are violations.

After an expected exit, the harness restarts the server before it checks ``liveness``.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from dataclasses import dataclass, field, replace

from harness.analysis.crash_log import quoted, telling_line
from harness.analysis.exits import CRASH, EXPECTED, UNEXPLAINED, Exited, Setting, kind_of
from harness.core import findings
from harness.core.cluster import ExplainsExits, Supervised
from harness.core.cluster.node_logs import log_size
from harness.core.cluster.services import possible_jobs, service_names
from harness.core.effects import Effect
from harness.core.faults import FaultRecord
from harness.core.history.columns import FOREVER
from harness.core.operations import Operation, Outcome
from harness.core.protocols import StaysUp
from harness.core.traits import NemesisTraits
from harness.core.units import SECOND, show_ms
from harness.core.util.reference_counts import MAY_EXIT, MAY_EXIT_LATER
from harness.core.values import Value, freeze
from harness.core.verdict import CRASHES, REMARK, UNEXPLAINED_EXITS, Anomaly, CheckResult, Verdict
from harness.engine.faults.injection import Injector

LATE_EXIT_NS = 5 * SECOND
"""How long after a fault a real server may still exit because of an error that the fault caused."""
AFTERMATH_NS = 30 * SECOND
"""How long after any fault a server may still give up, for example because its lease expired."""
QUOTED = 8
SHOWN = 10

_CHANGE_DATA = (Effect.SYNC_LOST, Effect.DISK_DAMAGED, Effect.READS_FAILING)


@dataclass(frozen=True, slots=True)
class Exit:
    """The end of a server that the harness did not ask for.

    Attributes:
        at_ns: when the harness noticed it, since the start of the load.
        reason: why the server has ended, according to its supervisor or its exit code.
        hit_by: the faults that have given it a reason to exit.
        follows: the fault that took another service away from it, if that explains the exit.
    """

    node: str
    at_ns: int
    kind: str
    exited: Exited
    setting: Setting
    reason: str = ""
    hit_by: tuple[str, ...] = ()
    follows: str = ""

    def __str__(self) -> str:
        did = "crashed" if self.kind == CRASH else "exited"
        said = self.exited.message
        if self.exited.is_wordless and self.exited.lines:
            said = f"after it had logged “{self.exited.line}”"
        if self.reason:  # The last line of a server that was killed explains nothing.
            is_telling = self.kind == CRASH and self.exited.lines
            said = f"{said} ({self.reason})" if is_telling else f"({self.reason})"
        return f"{self.node} {did} {show_ms(self.at_ns)} into the run {said}"


@dataclass(slots=True)
class Exits:
    """Collects and judges the exits of one run.

    Attributes:
        exact: whether exits are reported at once, as in a simulation.
    """

    injector: Injector
    exact: bool
    found: list[Exit] = field(default_factory=list)
    _asking: list[asyncio.Task[None]] = field(default_factory=list)
    _read_bytes: dict[str, int] = field(default_factory=dict)

    def add_next(self, node: str) -> None:
        """Records an exit that only the output since the node's last exit can explain."""
        self.add(node, self._read_bytes.get(node, 0))
        self._read_bytes[node] = log_size(self.injector.cluster.home(node) / "log.txt")

    def add(
        self,
        node: str,
        log_offset: int = 0,
        *,
        restarted: bool = False,
        exit_code: int | None = None,
    ) -> Exit:
        """Records an exit. The server's output begins at ``log_offset`` in the log of its node.

        ``restarted`` means that something other than the harness has already started a new server.
        """
        journal = self.injector.journal
        cluster, target = self.injector.cluster, self.injector.target
        processes = cluster.processes
        exited = Exited.at(cluster, node, log_offset, exit_code)
        hit_by = self._hit_by(node)
        follows = "" if hit_by or exited.is_bug else self._disturbed_by(node)
        setting = Setting(
            was_hit=bool(hit_by),
            lost_service=bool(follows),
            stays_up=isinstance(target, StaysUp) and target.stays_up,
            may_be_job=exit_code == 0 and node in possible_jobs(cluster),
            was_disturbed=self.injector.is_delayed
            or any(self._is_recent(one, AFTERMATH_NS) for one in self.injector.started),
            # A supervisor also ends servers for its own reasons, such as a failed probe.
            is_doubtful=restarted or isinstance(processes, Supervised) or self._repeats(node),
        )
        kind = kind_of(exited, setting)
        found = Exit(node, journal.now(), kind, exited, setting, exited.signal, hit_by, follows)
        # A server that cannot start may be restarted hundreds of times.
        is_first = all((earlier.node, earlier.kind) != (node, kind) for earlier in self.found)
        is_news = is_first and not hit_by
        if is_news and isinstance(processes, ExplainsExits):
            self._asking.append(asyncio.create_task(self._explain(len(self.found), processes)))
        elif is_news:
            journal.note(f"{found}.")
        self.found.append(found)
        return found

    async def _explain(self, index: int, supervisor: ExplainsExits) -> None:
        """Runs in the background, because a supervisor reports an exit only seconds later."""
        found = self.found[index]
        self.found[index] = replace(found, reason=await supervisor.why_ended(found.node))
        self.injector.journal.note(f"{self.found[index]}.")

    async def await_reasons(self) -> None:
        """Waits for the supervisor's reasons for the exits so far."""
        for task in list(self._asking):
            await task

    def _repeats(self, node: str) -> bool:
        """Whether a real server has served nothing since its last exit, which was unexplained."""
        last = next((it for it in reversed(self.found) if it.node == node), None)
        if self.exact or last is None or last.kind != UNEXPLAINED:
            return False
        return not self.has_served(node, last.at_ns)

    def _hit_by(self, node: str) -> tuple[str, ...]:
        """The faults that have given this server a reason to exit."""
        late_ns = 0 if self.exact else LATE_EXIT_NS
        return tuple(
            fault
            for kind in (MAY_EXIT_LATER, MAY_EXIT)
            for fault, nodes in self.injector.claims.of(kind).by_fault.items()
            if node in nodes
            if kind == MAY_EXIT_LATER
            or self._is_recent(fault, late_ns)
            or self._still_fails(node, fault)
        )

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
        if aiming.voters((node,)) and not any(
            one.follows for one in self.found if one.node == node
        ):
            within_ns = LATE_EXIT_NS
        for fault, reach in reversed(aiming.reach.items()):
            record, hit = injector.records.get(fault), reach
            if record and not NemesisTraits.of(injector.nemeses[record.kind]).sees_all_services:
                hit = record.nodes_with() or reach
            is_other = any(services.get(other) != services.get(node) for other in hit)
            if is_other and self._is_recent(fault, within_ns):
                return fault
        return ""

    def _judged(self, ended: Exit) -> Exit:
        """Judges an exit again, because only a finished fault has recorded all its effects."""

        def only_refuses_writes(fault: str) -> bool:
            record = self._record_of(fault)
            effects = {span.kind for span in record.spans(node=ended.node)} if record else set()
            return Effect.DISK_FAILING in effects and effects.isdisjoint(_CHANGE_DATA)

        if not (ended.hit_by and all(map(only_refuses_writes, ended.hit_by))):
            return ended
        setting = replace(ended.setting, only_refused_writes=True)
        return replace(ended, kind=kind_of(ended.exited, setting))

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
        return any(_serves(call, node) and call.start > since_ns for call in calls)

    def _record_of(self, fault: str) -> FaultRecord | None:
        """A part such as ``U1.2`` may have only the record of its whole fault."""
        records = self.injector.records
        return records.get(fault) or records.get(fault.partition(".")[0])

    def _is_recent(self, fault: str, within_ns: int) -> bool:
        # A fault that is beginning has no record yet.
        record = self._record_of(fault)
        if record is None or record.ended_ns is None or not record.undone:
            return True
        return self.injector.journal.now() <= record.ended_ns + within_ns

    def failing_since_ns(self, node: str) -> int:
        """When a server first exited without a reason, and then served no more. Else FOREVER."""
        times = (one.at_ns for one in self.found if one.node == node and one.kind != EXPECTED)
        answers = (
            call for call in reversed(self.injector.journal.operations) if _serves(call, node)
        )
        served_ns = next((call.start for call in answers), 0)
        return next((at_ns for at_ns in times if at_ns >= served_ns), FOREVER)

    def last_of(self, node: str) -> Exited | None:
        """The latest exit of a node that the harness did not ask for."""
        return next((one.exited for one in reversed(self.found) if one.node == node), None)

    def expected(self) -> set[str]:
        """The nodes whose latest exit had a harmless reason. An operator would restart them."""
        latest = {it.node: it.kind for it in self.found}
        return {node for node, kind in latest.items() if kind == EXPECTED}

    def result(self) -> CheckResult | None:
        """The result of the check. None if no server has exited."""
        if not self.found:
            return None
        self.found[:] = map(self._judged, self.found)
        kinds = Counter(it.kind for it in self.found)
        listed = [{"node": it.node, "at_ns": it.at_ns, "kind": it.kind} for it in self.found]
        figures: dict[str, Value] = {"violations": kinds[CRASH], "exits": freeze(listed)}
        doubts = [str(it) for it in self.found if it.kind == UNEXPLAINED]
        if doubts:
            figures[UNEXPLAINED_EXITS] = doubts[0] + _more(len(doubts))
        if followed := [ended for ended in self.found if ended.follows]:
            figures[REMARK] = (
                f"{followed[0]}{_more(len(followed))}, after {followed[0].follows} had "
                "disturbed another service. It was started again, as a supervisor would do."
            )
        crashes = [it for it in self.found if it.kind == CRASH]
        if crashes:
            reason = f"{crashes[0]}{_more(len(crashes))}"
            anomalies = tuple(map(_anomaly, crashes[:SHOWN]))
            return CheckResult(CRASHES, Verdict.INVALID, reason, anomalies, figures)
        reason = f"exits because of a fault: {kinds[EXPECTED]}; no crash"
        if doubts:
            reason = f"no crash is proven, but {figures[UNEXPLAINED_EXITS]}"
        return CheckResult(CRASHES, Verdict.VALID, reason, figures=figures)


def _serves(call: Operation, node: str) -> bool:
    return call.node == node and call.outcome is Outcome.OK and not call.call.function.local


def _more(count: int) -> str:
    return f" (and {count - 1} more)" if count > 1 else ""


def _anomaly(crash: Exit) -> Anomaly:
    sentence = f"{crash}."
    lines = crash.exited.lines
    first = max(0, min(len(lines) - QUOTED, telling_line(lines) - 1))
    around = lines[first : first + QUOTED]
    steps = (sentence, *(f"Log of {crash.node}: {quoted(line)}" for line in around))
    anomaly = Anomaly(
        findings.SERVER_CRASHED,
        sentence,
        at_ns=crash.at_ns,
        steps=steps,
        nodes=(crash.node,),
        detail=crash.exited.line,
    )
    return crash.exited.known_by(anomaly)
