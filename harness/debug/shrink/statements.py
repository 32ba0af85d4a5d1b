"""Turns the calls, faults and elections of a reduced run into the statements of a script."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import groupby, pairwise
from typing import NamedTuple

from harness.analysis.operation_context import end_of
from harness.analysis.reachability import spared_majority
from harness.core.nemeses.names import FaultName
from harness.core.operations import OR_PEER, Call, Operation, Outcome
from harness.core.plan import Plan
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.values import Value, thaw
from harness.debug.course import is_owed
from harness.debug.shrink.named_faults import NamedFault
from harness.debug.shrink.plan_edits import has_equal_nodes
from harness.store.roles import LEADER

SHORTEST_PAUSE_S = 0.02
OVERLAP_NS = SECOND // 5
"""A cut ends only after those that replace it within this time have begun."""
SLOWER_ELECTION = 3
"""A script waits for an election this many times as long as the run did."""
SHORTEST_ELECTION_S = 2
_READS_ON_ONE_LINE = 2


class Begin(NamedTuple):
    fault: NamedFault


class End(NamedTuple):
    fault: NamedFault


class Elected(NamedTuple):
    """A node was the leader from ``at_ns`` on."""

    node: str
    at_ns: int


Event = Operation | Begin | End | Elected


def literal(value: object) -> str:
    """JSON data as Python code, with double quotes."""
    if isinstance(value, str):
        is_plain = value.isprintable()
        return json.dumps(value, ensure_ascii=False) if is_plain else repr(value)
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(literal, value))}]"
    if isinstance(value, dict):
        return "{" + ", ".join(f"{literal(key)}: {literal(value[key])}" for key in value) + "}"
    return repr(value)


class Statements:
    """Writes the script of one run.

    Another node may lead when the script runs. So nodes are variables, and after each election the
    leader gets the variable that it had in the run. Only nodes that the faults have treated alike
    can swap their variables.
    """

    def __init__(self, record: RunRecord, plan: Plan, faults: Sequence[NamedFault]) -> None:
        self._record = record
        self._faults = faults
        can_swap = has_equal_nodes(plan) and len(plan.nodes) > 1
        self._elections = [*_elections(record)] if can_swap else []
        self._variables = {node: f"n{number}" for number, node in enumerate(plan.nodes, 1)}
        self._pasts: dict[str, tuple[object, ...]] = dict.fromkeys(plan.nodes, ())
        """What the faults have done to each node so far."""
        self._handles: dict[NamedFault, str] = {}
        self._awaited: dict[str, int] = {}
        """The variables of the writes that are under way, and when they ended in the run."""
        self._numbers: Counter[str] = Counter()

    def __iter__(self) -> Iterator[str]:
        """Yields the lines of the script, with pauses that keep the times of the run."""
        if self._elections:
            yield f"{', '.join(self._variables.values())} = system.nodes"
        events = sorted(self._events(), key=lambda timed: timed[0])
        while events and isinstance(events[-1][1], Elected):  # No statement needs their leaders.
            events.pop()
        now_ns = 0
        for place, (at_ns, event) in enumerate(events):
            next_ns = events[place + 1][0] if place + 1 < len(events) else None
            pause_s = (at_ns - now_ns) / SECOND
            if pause_s >= SHORTEST_PAUSE_S and not isinstance(event, Elected):
                yield f"time.sleep({pause_s:.2f})"
            if isinstance(event, Begin):
                yield from self._await_writes(at_ns)
            if isinstance(event, Elected) and (deposed := self._deposed(event)):
                yield f"system.wait_for_leader(other_than={self._node(deposed)})"
            statement, ended_ns = self._statement(event, now_ns, next_ns)
            now_ns = max(now_ns, at_ns, ended_ns)
            yield statement
        yield from self._final_check()

    def _final_check(self) -> Iterator[str]:
        """Yields the lines of the call ``system.check``, with the final reads of the run."""
        final = (done.call for done in self._record.history.operations if done.final)
        calls: list[Call] = []
        for call, repetitions in groupby(final):
            calls += _once_if_read(call, list(repetitions))
        reads = [f"({_arguments(call)})" for call in calls]
        if len(reads) <= _READS_ON_ONE_LINE:
            yield f"system.check({', '.join(reads)})"
            return
        yield "system.check("
        for read in reads:
            yield f"    {read},"
        yield ")"

    def _events(self) -> Iterator[tuple[int, Event]]:
        """Each event with its time in the script. An election follows the faults before it."""
        changes_ns = []
        for fault in self._faults:
            end_ns = self._end_in_script(fault)
            changes_ns += [fault.start_ns, end_ns]
            yield fault.start_ns, Begin(fault)
            yield end_ns, End(fault)
        for since_ns, elected in self._elections:
            after_changes_ns = (at_ns + 1 for at_ns in changes_ns if at_ns < elected.at_ns)
            yield max([since_ns, *after_changes_ns]), elected
        for done in self._record.history.operations:
            if not done.final:
                yield done.start, done

    def _end_in_script(self, fault: NamedFault) -> int:
        """A fault ends just after the faults that replace it have begun."""
        starts = (other.start_ns for other in self._faults if other.name != fault.name)
        replacing = [at_ns for at_ns in starts if 0 <= at_ns - fault.end_ns < OVERLAP_NS]
        return max(replacing, default=fault.end_ns) + 1

    def _handle_of(self, sent: Operation) -> str:
        """Returns ``"write_1 = "`` or the like if a later fault must wait for this write."""
        precedes_fault = any(end_of(sent) <= fault.start_ns for fault in self._faults)
        if not (precedes_fault and is_owed(self._record, sent)):
            return ""
        self._numbers["write"] += 1
        name = f"write_{self._numbers['write']}"
        self._awaited[name] = end_of(sent)
        return f"{name} = "

    def _await_writes(self, at_ns: int) -> Iterator[str]:
        for name in [name for name, end_ns in self._awaited.items() if end_ns <= at_ns]:
            del self._awaited[name]
            yield f"{name}.result()"

    def _deposed(self, elected: Elected) -> str:
        """The leader before an election, if the faults have spared a majority without it.

        Then even a fixed system must elect another node. Otherwise the result is empty.
        """
        leaders = [span for span in self._record.roles if span.role == LEADER]
        earlier = [span for span in leaders if span.start < elected.at_ns]
        faults = [fault for fault in self._record.faults if fault.in_force(elected.at_ns)]
        if not (earlier and faults):
            return ""
        last = max(earlier, key=lambda span: span.start).node
        nodes = list(self._variables)
        spared = frozenset.intersection(*(spared_majority(fault, nodes) for fault in faults))
        has_majority = 2 * len(spared) > len(nodes)
        return last if has_majority and last not in spared else ""

    def _statement(self, event: Event, now_ns: int, next_ns: int | None) -> tuple[str, int]:
        """The statement for an event, and the run's time until which it waits, or else 0."""
        match event:
            case Begin(fault):
                return self._injection(fault), 0
            case End(fault):
                return f"{self._handles[fault]}.end()", 0
            case Elected(node, at_ns):
                return self._election(node, at_ns - now_ns), at_ns
        return self._call(event, next_ns)

    def _injection(self, fault: NamedFault) -> str:
        """The statement that injects a fault, and assigns it to a variable such as ``kill_2``."""
        family = fault.name.family
        self._numbers[family] += 1
        handle = re.sub(r"\W", "_", family)
        if self._numbers[family] > 1:
            handle += f"_{self._numbers[family]}"
        self._handles[fault] = handle
        return f"{handle} = system.inject({self._fault(fault.name)})"

    def _election(self, leader: str, took_ns: int) -> str:
        """The statement that waits for a leader among the nodes with the faults of ``leader``."""
        past = self._pasts[leader]
        alike = [node for node in self._pasts if node != leader and self._pasts[node] == past]
        names = ", ".join(self._node(node) for node in (leader, *alike))
        limit_s = max(SHORTEST_ELECTION_S, SLOWER_ELECTION * took_ns / SECOND)
        call = f"system.leader_first({names}, within={limit_s:.0f})"
        return f"{names} = {call}" if alike else call

    def _call(self, done: Operation, next_ns: int | None) -> tuple[str, int]:
        """The statement for a call, and the run's time until which it waits, or else 0.

        The script waits for the answer only if it came before the next event.
        """
        node = self._node((done.node or "").removesuffix(OR_PEER))
        end_ns = None if done.outcome is Outcome.INFO else done.end
        if end_ns is None or (next_ns is not None and next_ns < end_ns):
            return f"{self._handle_of(done)}system.send({node}, {_arguments(done.call)})", 0
        required = ", required=True" if is_owed(self._record, done) else ""
        return f"system.call({node}, {_arguments(done.call)}{required})", end_ns

    def _node(self, node: str) -> str:
        return self._variables[node] if self._elections else literal(node)

    def _fault(self, name: FaultName) -> str:
        """Returns the name of a fault as Python code.

        If nodes are variables, it is an f-string, and the fault joins the pasts of its nodes.
        """
        sides = [side.split("+") for side in name.aim.split("/")] if name.aim else []
        if not (self._elections and sides):
            return literal(str(name))
        for side_number, side in enumerate(sides):
            for node in side:
                self._pasts[node] += ((name, side_number),)
        aim = "/".join("+".join(f"{{{self._node(node)}}}" for node in side) for side in sides)
        head = str(name._replace(aim="")).replace("{", "{{").replace("}", "}}")
        return "f" + literal(f"{head}@{aim}")


def _elections(record: RunRecord) -> Iterator[tuple[int, Elected]]:
    """Yields each election, with the last time at which its winner was known not to lead."""
    by_node = sorted(record.roles, key=lambda span: (span.node, span.start))
    for node, spans in groupby(by_node, key=lambda span: span.node):
        first, *later = spans
        if first.role == LEADER:
            yield 0, Elected(node, 0)
        for before, span in pairwise((first, *later)):
            if span.role == LEADER and before.role != LEADER:
                since_ns = span.start if before.sure else before.start
                yield max(0, since_ns), Elected(node, span.start)


def _once_if_read(call: Call, same: list[Call]) -> list[Call]:
    """The script makes a read at every node. Calls that drain a queue must all stay."""
    return [call] if call.function.reads else same


def _arguments(call: Call) -> str:
    values: list[Value] = [call.f, call.key]
    if call.value is not None:
        values.append(call.value)
    return ", ".join(literal(thaw(value)) for value in values)
