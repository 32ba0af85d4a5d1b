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
SLOWER_ELECTION, SHORTEST_ELECTION_S = 3, 2
"""How many times longer than in the run a script waits for an election, and how long at least."""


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
        self._record, self._faults = record, faults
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
        if self._elections:
            yield f"{', '.join(self._variables.values())} = system.nodes"
        events = sorted(self._events(), key=lambda timed: timed[0])
        while events and isinstance(events[-1][1], Elected):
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
        final = (done.call for done in self._record.history.operations if done.final)
        calls = [call for call, same in groupby(final) for call in _once_if_read(call, [*same])]
        reads = [f"({_arguments(call)})" for call in calls]
        if len(reads) > 2:
            yield from ("system.check(", *(f"    {read}," for read in reads), ")")
        else:
            yield f"system.check({', '.join(reads)})"

    def _events(self) -> Iterator[tuple[int, Event]]:
        changes_ns = []
        for fault in self._faults:
            starts = (other.start_ns for other in self._faults if other.name != fault.name)
            next_ns = [at_ns for at_ns in starts if 0 <= at_ns - fault.end_ns < OVERLAP_NS]
            changes_ns += [fault.start_ns, max([fault.end_ns, *next_ns]) + 1]
            yield from zip(changes_ns[-2:], (Begin(fault), End(fault)), strict=True)
        for since_ns, elected in self._elections:
            causes = (at_ns + 1 for at_ns in changes_ns if at_ns < elected.at_ns)
            yield max([since_ns, *causes]), elected
        yield from (
            (done.start, done) for done in self._record.history.operations if not done.final
        )

    def _handle_of(self, sent: Operation) -> str:
        """The beginning of an assignment, if a later fault must wait for this write."""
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
        """The last leader, if a fault has taken it away. Then any fix must elect another one."""
        record, nodes = self._record, [*self._variables]
        spans = (
            span for span in record.roles if span.role == LEADER and span.start < elected.at_ns
        )
        last = max(spans, key=lambda span: span.start, default=None)
        faults = [fault for fault in record.faults if fault.in_force(elected.at_ns)]
        sides = [spared_majority(fault, nodes) for fault in faults]
        has_majority = sides and 2 * len(frozenset.intersection(*sides)) > len(nodes)
        is_away = last and has_majority and not all(last.node in side for side in sides)
        return last.node if last and is_away else ""

    def _statement(self, event: Event, now_ns: int, next_ns: int | None) -> tuple[str, int]:
        """The statement for an event, and the time of the run at which it returns."""
        match event:
            case Begin(fault):
                family = fault.name.family
                self._numbers[family] += 1
                number = self._numbers[family]
                self._handles[fault] = re.sub(r"\W", "_", family) + f"_{number}" * (number > 1)
                return f"{self._handles[fault]} = system.inject({self._fault(fault.name)})", 0
            case End(fault):
                return f"{self._handles[fault]}.end()", 0
            case Elected(node, at_ns):
                alike = (other for other in self._pasts if self._pasts[other] == self._pasts[node])
                names = ", ".join(map(self._node, dict.fromkeys((node, *alike))))
                limit_s = max(SHORTEST_ELECTION_S, SLOWER_ELECTION * (at_ns - now_ns) / SECOND)
                call = f"system.leader_first({names}, within={limit_s:.0f})"
                return f"{names} = {call}" if "," in names else call, at_ns
        node = self._node((event.node or "").removesuffix(OR_PEER))
        end_ns = event.end if event.outcome is not Outcome.INFO else None
        if end_ns is None or (next_ns is not None and next_ns < end_ns):
            return f"{self._handle_of(event)}system.send({node}, {_arguments(event.call)})", 0
        required = ", required=True" if is_owed(self._record, event) else ""
        return f"system.call({node}, {_arguments(event.call)}{required})", end_ns

    def _node(self, node: str) -> str:
        return self._variables[node] if self._elections else literal(node)

    def _fault(self, name: FaultName) -> str:
        sides = [side.split("+") for side in name.aim.split("/")] if name.aim else []
        if not (self._elections and sides):
            return literal(str(name))
        for number, side in enumerate(sides):
            for node in side:
                self._pasts[node] += ((name, number),)
        aim = "/".join("+".join(f"{{{self._node(node)}}}" for node in side) for side in sides)
        head = str(name._replace(aim="")).replace("{", "{{").replace("}", "}}")
        return "f" + literal(f"{head}@{aim}")


def _elections(record: RunRecord) -> Iterator[tuple[int, Elected]]:
    """Each new leader, after the last time at which it was known not to lead."""
    by_node = sorted(record.roles, key=lambda span: (span.node, span.start))
    for node, spans in groupby(by_node, key=lambda span: span.node):
        for before, span in pairwise((None, *spans)):
            if span and span.role == LEADER and not (before and before.role == LEADER):
                since_ns = 0 if before is None else span.start if before.sure else before.start
                yield max(0, since_ns), Elected(node, span.start if before else 0)


def _once_if_read(call: Call, same: list[Call]) -> list[Call]:
    """The script makes a read at every node. Calls that drain a queue must all stay."""
    return [call] if call.function.reads else same


def _arguments(call: Call) -> str:
    values: tuple[Value, ...] = (call.f, call.key, call.value)
    return ", ".join(literal(thaw(value)) for value in values[: 2 + (call.value is not None)])
