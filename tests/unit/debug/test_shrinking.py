"""Tests how the plan of a failing run is shrunk.

The tests know what each failure needs. The shrunk plan must contain nothing else.
"""

from __future__ import annotations

import random
from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from harness.core.faults import FaultSpec, FaultStep
from harness.core.operations import FIRST_FINAL, Call, Completion, History, Operation, Outcome
from harness.core.plan import Plan, RunSpec, Script, ScriptedCall, node_names
from harness.core.protocols import WorkloadOptions
from harness.core.units import MILLISECOND, SECOND
from harness.debug.shrink.failed_plan import FailedPlan
from harness.debug.shrink.plan_proposals import SHORTEST_FAULT_NS
from harness.debug.shrink.plan_search import shrink
from harness.engine.clients.scripts import Scripted, script_of
from harness.workloads.register import Register


def step(number: int, at_s: float, order: tuple[str, ...] = ()) -> FaultStep:
    fault = FaultSpec("kill", {"who": "one", "order": order, "links": (("n1", "n2"),)})
    return FaultStep(f"K{number}", round(at_s * SECOND), 3 * SECOND, fault)


def plan(faults: int, calls: int, clients: int = 6, nodes: int = 5) -> Plan:
    names = node_names(nodes)
    script = Script(
        clients=tuple(names[thread % nodes] for thread in range(clients)),
        calls=tuple(
            ScriptedCall(number % clients, number * 200 * MILLISECOND, Call("write", "k", number))
            for number in range(calls)
        ),
        final=tuple((node, Call("read", "k")) for node in names),
    )
    spec = RunSpec(nodes=nodes, names=names, concurrency=clients, time_limit_s=30.0)
    schedule = tuple(step(number, number * 2 + 1, names) for number in range(faults))
    return Plan(spec, "sim", names, schedule, script=script, simulated=True)


def size(plan: Plan) -> tuple[float, ...]:
    script = plan.script or Script((), ())
    parts = plan.schedule, plan.nodes, script.clients, (*script.calls, *script.final)
    return *map(len, parts), sum(it.duration_ns for it in plan.schedule), plan.spec.time_limit_s


@given(
    st.sets(st.integers(0, 7), max_size=3),
    st.sets(st.integers(0, 39), min_size=1, max_size=4),
    st.booleans(),
)
def test_only_needed_parts_are_left(faults: set[int], calls: set[int], at_end: bool) -> None:
    whole = plan(8, 40)
    wanted = {f"K{number}" for number in faults}
    tried: list[Plan] = []

    def trial(tried_plan: Plan) -> FailedPlan | None:
        tried.append(tried_plan)
        script = tried_plan.script
        assert script is not None
        assert all(item.thread < len(script.clients) for item in script.calls)
        assert tried_plan.spec.concurrency == len(script.clients)
        assert tried_plan.spec.nodes == len(tried_plan.nodes)
        assert tried_plan.spec.names == tried_plan.nodes
        here = {item.call.value for item in script.calls}
        if not wanted <= {item.id for item in tried_plan.schedule} or not calls <= here:
            return None
        if at_end and not script.final:
            return None
        last = max([item.at_ns for item in script.calls if item.call.value in calls], default=0)
        return FailedPlan(tried_plan, last, script)

    first = trial(whole)
    assert first is not None
    sizes: list[tuple[int, ...]] = []
    least = shrink(first, trial, 1, lambda _change, found: sizes.append(size(found.plan))).plan
    assert sizes == sorted(sizes, reverse=True)
    assert {item.id for item in least.schedule} == wanted
    assert least.script is not None
    assert {item.call.value for item in least.script.calls} == calls
    assert len(least.script.final) == at_end
    assert len(least.nodes) == 1
    assert len(least.script.clients) <= len(calls)
    assert all(item.duration_ns < 2 * SHORTEST_FAULT_NS for item in least.schedule)
    assert least.spec.time_limit_s < whole.spec.time_limit_s
    times = [item.at_ns for item in least.script.calls]
    assert times == sorted(times)
    assert len(tried) < 2000


def test_a_failure_that_needs_nothing_leaves_an_empty_plan() -> None:
    def trial(tried: Plan) -> FailedPlan | None:
        return FailedPlan(tried, 0, tried.script or Script((), ()))

    first = trial(plan(3, 10))
    assert first is not None
    least = shrink(first, trial).plan
    assert least.schedule == ()
    assert least.script is not None
    assert least.script.calls == ()


def test_a_node_is_removed() -> None:
    """The clients of the removed node must use the next node.

    No fault may name the removed node any more.
    """
    seen: list[Plan] = []

    def trial(tried: Plan) -> FailedPlan | None:
        if len(tried.schedule) < 1 or len(tried.nodes) < 3:
            return None
        assert tried.script is not None
        if len(tried.script.clients) < 4 or len(tried.script.calls) < 4:
            return None
        seen.append(tried)
        return FailedPlan(tried, SECOND, tried.script)

    first = trial(plan(1, 4, clients=4, nodes=4))
    assert first is not None
    least = shrink(first, trial).plan
    assert least.nodes == ("n1", "n2", "n3")
    assert least.script is not None
    # n1 was removed. The nodes n2, n3 and n4 got the names n1, n2 and n3.
    assert least.script.clients == ("n1", "n1", "n2", "n3")
    params = least.schedule[0].fault.params
    assert params["order"] == ("n1", "n2", "n3")
    assert params["links"] == ()


def test_a_run_as_a_script_and_back() -> None:
    """The calls of a run become a script, in which each call belongs to a client thread.

    The thread is computed from the process number. With four clients, the processes 1, 5 and 9 all
    belong to thread 1, because a thread gets a new process number after each unanswered call.
    """
    whole = replace(plan(0, 0, clients=4), script=None)

    def operation(index: int, process: int, node: str, f: str) -> Operation:
        return Operation(
            index, process, Call(f, "k"), Outcome.OK, index * 10, index * 10 + 5, node=node
        )

    history = History(
        (
            operation(0, 0, "n1", "read"),
            operation(1, 5, "n2", "read"),
            operation(2, 0, "n1", "read"),
            operation(3, FIRST_FINAL, "n3", "read"),
        )
    )
    script = script_of(whole, history)
    assert script.clients == ("n1", "n2", "n3", "n4")
    assert [(item.thread, item.at_ns) for item in script.calls] == [(0, 0), (1, 10), (0, 20)]
    assert script.final == (("n3", Call("read", "k")),)
    like = Register(random.Random(1), WorkloadOptions(whole.nodes, 4))
    workload = Scripted(script, like)
    assert (workload.name, workload.model) == (like.name, like.model)
    assert workload.due_s(0, 0.0) == 0.0
    assert workload.next(0) == Call("read", "k")
    assert workload.due_s(0, 0.0) == 20e-9
    assert workload.due_s(1, 1.0) == 1.0
    workload.ended(Call("read", "k"), Completion(Outcome.OK))
    assert workload.next(0) is not None
    assert workload.next(0) is None
    assert workload.final() == script.final


def test_on_real_nodes_the_calls_of_the_proof_are_tried_first() -> None:
    whole, tried = replace(plan(0, 40), runtime="netns", simulated=False), list[Plan]()
    assert whole.script
    first = FailedPlan(whole, 8 * SECOND, whole.script, proof=frozenset({20, 31, 32}))
    assert shrink(first, tried.append) is first
    assert (script := tried[0].script)
    assert [(it.thread, it.call.value) for it in script.calls] == [(1, 20), (0, 31), (1, 32)]
    assert (script.clients, script.final) == (("n2", "n3"), whole.script.final)
    assert tried[0].spec.time_limit_s < 2
