"""A strategy for runs on real nodes, and their plans.

A user can afford only a few such runs, so even the simplest example must be a strong test. Its
fault hits the leader and outlasts a failover. Calls go to every node all the time, because the
leader is not known in advance.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from hypothesis import strategies as st

from harness.core.errors import UsageError
from harness.core.faults import FaultStep
from harness.core.operations import Call
from harness.core.plan import Plan, RunSpec, Script, ScriptedCall
from harness.core.protocols import HasFunctions
from harness.core.transactions import TXN
from harness.core.units import MILLISECOND, SECOND
from harness.core.values import Value
from harness.core.verdict import LINEARIZABLE
from harness.engine import PreparedRun
from harness.hypothesis.calls import Draft, filled_in, final_calls, functions_of
from harness.hypothesis.faults import VARIATIONS, kinds_of
from harness.hypothesis.summary import Summarized
from harness.hypothesis.transactions import STEPS, steps_of_round
from harness.reports.words import counted
from harness.runs.plan.workload import make_workload

FIRST_NS = SECOND
"""When the first fault begins. The calls before it give the nodes data to lose."""

PAUSE_NS = 2500 * MILLISECOND
"""The shortest time for which calls continue after a fault.

The engine needs about a second of this time to check and undo the fault.
"""

ROUNDS_PER_FAULT = 16
"""The number of rounds during a fault of the usual length."""

LENGTHS = (1.0, 1.5, 0.25)
"""The possible lengths of a fault, as multiples of the usual length."""

MOST_SHIFTS = 9


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault whose nodes are not chosen yet.

    Attributes:
        variation: selects the variant and its parameters. Even numbers prefer the leader.
        number: the number in the fault's id. It selects the node if the leader is unknown.
    """

    name: str
    at_ns: int
    duration_ns: int
    variation: int = 0
    number: int = 1


@dataclass(frozen=True, slots=True)
class Round:
    """A call that is sent to every node at the same time.

    A :class:`Draft` gets its keys from :func:`_keys`. ``shift`` decides which node gets which key.
    Any other call is sent only to node ``shift``.
    """

    at_ns: int
    call: Call
    shift: int = 0


@dataclass(frozen=True, slots=True)
class Scenario(Summarized):
    """The faults and calls of a run on real nodes. A scenario works with any number of nodes."""

    workload: str
    faults: tuple[Fault, ...]
    rounds: tuple[Round, ...]

    def __repr__(self) -> str:
        faults = ", ".join(it.name for it in self.faults)
        return f"<{self.workload} with {faults} and {counted(len(self.rounds), 'round')} of calls>"


def scenarios(
    workload: str = "register",
    faults: Sequence[str] = ("partition", "kill"),
    *,
    most: int = 3,
    fault_s: float = 4.0,
    calls: st.SearchStrategy[Call] | None = None,
) -> st.SearchStrategy[Scenario]:
    """A strategy for the faults and calls of runs on real nodes.

    Args:
        workload: decides which calls are made and which checks apply.
        faults: names such as ``kill`` or ``kill:leader`` (``harness list nemeses``). The first
            example has each of them once, in this order.
        most: the largest number of faults in an example. The limit is at least ``len(faults)``.
        fault_s: the usual length of a fault, in seconds. It must be longer than a failover.
        calls: a strategy for single calls. Required for locks, banks and workloads from plug-ins.

    Raises:
        UsageError: a name is unknown, ``calls`` is missing, ``faults`` is empty, ``most`` is below
            1, or ``fault_s`` is below 0.1.
    """
    make_workload(RunSpec(workload=workload))
    names = faults.split(",") if isinstance(faults, str) else [*faults]
    for name in names:
        kinds_of(name)
    if not names or most < 1 or not fault_s >= 0.1:
        raise UsageError("scenarios() needs at least one fault, and fault_s of 0.1 or more.")
    functions = () if calls is not None else functions_of(workload)[::-1]
    if calls is None and workload in STEPS:
        functions = ("write", "read")
    usual_ns = round(fault_s * SECOND)
    # A node that returns may cause another failover.
    pause_ns = max(PAUSE_NS, usual_ns * 3 // 4)
    fault = st.tuples(
        st.integers(0, len(names) - 1),
        st.sampled_from(LENGTHS),
        st.sampled_from((False, False, True)),
        st.integers(0, VARIATIONS - 1),
    )

    # Every choice is added to a regular pattern. So the example in which all choices are 0, which
    # Hypothesis tries first, has every named fault and every function.
    @st.composite
    def drawn(draw: st.DrawFn) -> Scenario:
        found: list[Fault] = []
        end_ns = FIRST_NS - pause_ns
        chosen = draw(st.lists(fault, min_size=len(names), max_size=max(most, len(names))))
        for place, (name_offset, length, overlaps, variation) in enumerate(chosen):
            name = names[(place + name_offset) % len(names)]
            at_ns = end_ns + pause_ns
            # The engine does not let two faults of one nemesis overlap.
            if overlaps and found and not _active(name, found, _middle(found[-1])):
                at_ns = _middle(found[-1])
            found.append(Fault(name, at_ns, round(length * usual_ns), variation, place + 1))
            end_ns = max(end_ns, at_ns + found[-1].duration_ns)
        rounds = []
        period_ns = min(usual_ns // ROUNDS_PER_FAULT, FIRST_NS // 2)
        for place, at_ns in enumerate(range(period_ns // 2, end_ns + pause_ns, period_ns)):
            if calls is None:
                function_offset = draw(st.integers(0, len(functions) - 1))
                f = functions[(place + function_offset) % len(functions)]
                call: Call = Draft(f, None, 1 if f == "increment" else None)
            else:
                call = draw(calls)
            shift = place // max(1, len(functions)) + draw(st.integers(0, MOST_SHIFTS - 1))
            rounds.append(Round(at_ns, call, shift))
        return Scenario(workload, tuple(found), tuple(rounds))

    return drawn()


def _middle(fault: Fault) -> int:
    return fault.at_ns + fault.duration_ns // 2


def _active(name: str, faults: Sequence[Fault], at_ns: int) -> bool:
    """Whether a fault of the same nemesis as ``name`` has not ended at this time."""
    family = name.partition(":")[0]
    return any(
        it.name.partition(":")[0] == family and it.at_ns + it.duration_ns > at_ns for it in faults
    )


# -- plans --------------------------------------------------------------------------------------


def plan_of(scenario: Scenario, system: PreparedRun) -> Plan:
    """The plan of a scenario for the nodes and the target of ``system``.

    Raises:
        UsageError: a fault is not possible with this number of nodes.
    """
    nemeses: dict[str, str] = {}
    schedule = []
    for fault in scenario.faults:
        name, step = _step(fault, system)
        is_specific = ":" in name
        if is_specific or step.fault.kind not in nemeses:
            nemeses[step.fault.kind] = name
        schedule.append(step)
    script = _script(scenario, system)
    ends = [it.at_ns + it.duration_ns for it in scenario.faults]
    last_ns = max(*ends, *(it.at_ns for it in scenario.rounds), 0)
    spec = replace(
        system.plan.spec,
        nemeses=tuple(nemeses.values()),
        concurrency=len(script.clients),
        # A client that is late must still make its calls. The load ends with the last of them.
        time_limit_s=(last_ns + PAUSE_NS) / SECOND,
    )
    notes = (*system.plan.notes, "a property test")
    return replace(system.plan, spec=spec, schedule=tuple(schedule), script=script, notes=notes)


def _step(fault: Fault, system: PreparedRun) -> tuple[str, FaultStep]:
    """Chooses the variant and the nodes of a fault. Returns the name of its nemesis, too."""
    nodes = system.plan.nodes
    drawing = fault.variation + VARIATIONS * fault.number
    kinds = [it for it in kinds_of(fault.name) if it.planned(nodes, drawing)]
    if not kinds:
        raise UsageError(f"{fault.name} is not possible with {counted(len(nodes), 'node')}.")
    prefers_leader = fault.variation % 2 == 0
    if prefers_leader:
        kinds = [it for it in kinds if it.variant == "leader"] or kinds
    kind = kinds[fault.variation // 2 % len(kinds)]
    step = kind.planned(nodes, drawing)
    assert step is not None
    step = FaultStep(
        f"{step.id.rstrip('0123456789')}{fault.number}", fault.at_ns, fault.duration_ns, step.fault
    )
    if kind.given:
        return fault.name, step
    needs = kind.nemesis.variants[kind.variant].needs
    return f"{kind.family}:{kind.variant}" if needs else kind.family, step


def _script(scenario: Scenario, system: PreparedRun) -> Script:
    """Converts the rounds of a scenario to a script for the engine.

    Each call gets its own client, so that a call without an answer delays no other call. Weaker
    promises than linearizability are about the calls of one client, so each node then has one.
    """
    nodes = system.plan.nodes
    target = system.target
    has_cas = not isinstance(target, HasFunctions) or "cas" in target.functions
    sent = [*_calls(scenario, nodes, has_cas=has_cas)]
    has_client_per_node = system.plan.spec.promise != LINEARIZABLE
    clients = nodes if has_client_per_node else tuple(node for _, node, _ in sent)
    calls = tuple(
        ScriptedCall(nodes.index(node) if has_client_per_node else place, at_ns, call)
        for place, (at_ns, node, call) in enumerate(sent)
    )
    return Script(clients, calls, tuple(final_calls((it.call for it in calls), nodes)))


def _calls(
    scenario: Scenario, nodes: Sequence[str], *, has_cas: bool
) -> Iterator[tuple[int, str, Call]]:
    """Yields the time, the node and the call for each call of each round.

    A target without compare-and-set gets a write in its place.
    """
    written: defaultdict[Value, list[int]] = defaultdict(list)
    for round_ in scenario.rounds:
        if not isinstance(round_.call, Draft):
            yield round_.at_ns, nodes[round_.shift % len(nodes)], round_.call
            continue
        f = "write" if round_.call.f == "cas" and not has_cas else round_.call.f
        for place, node in enumerate(nodes):
            turn = place + round_.shift
            if scenario.workload in STEPS:
                steps = steps_of_round(scenario.workload, turn, len(nodes), writes=f == "write")
                yield round_.at_ns, node, filled_in(Draft(TXN, None, steps), written[None])
                continue
            for key in _keys(f, turn, len(nodes)):
                call = filled_in(replace(round_.call, f=f, key=key), written[key])
                yield round_.at_ns, node, call


def _keys(f: str, turn: int, count: int) -> list[str]:
    """The keys on which one node is called in a round. There are ``count`` keys.

    Each node changes another key, so that no change hides the loss of another. Each node reads all
    keys, so that the result does not depend on which node leads.
    """
    keys = [f"k{number + 1}" for number in range(count)]
    if f == "read":
        return keys
    if f == "generate":
        return keys[:1]
    return [keys[turn % count]]
