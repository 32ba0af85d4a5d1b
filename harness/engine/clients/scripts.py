"""Converts the calls of a recorded run to a script, and repeats all of them or a part."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import zip_longest

from harness.core.operations import FIRST_FINAL, OR_PEER, Call, Completion, History, Operation
from harness.core.plan import Plan, Script, ScriptedCall
from harness.core.protocols import Workload
from harness.core.traits import WorkloadTraits

AT_ONCE_NS = 50_000
"""Two calls of a thread count as simultaneous if the time between them is at most this.

The thread cannot have waited for an answer between them, because no answer is that fast.
"""


def script_of(plan: Plan, history: History) -> Script:
    """Creates a script with all calls of a recorded run. ``plan`` is the plan of that run."""
    clients, threads = _threads(plan, history)
    calls: list[ScriptedCall] = []
    final: list[tuple[str, Call]] = []
    for operation in history.operations:
        if not operation.final:
            calls.append(ScriptedCall(threads[operation.index], operation.start, operation.call))
        elif not operation.call.function.eventual:  # Each run repeats its rules as needed.
            place = operation.process % len(plan.nodes)
            node = (operation.node or plan.nodes[place]).removesuffix(OR_PEER)
            final.append((node, operation.call))
    return Script(clients, tuple(calls), tuple(final))


def _threads(plan: Plan, history: History) -> tuple[tuple[str, ...], dict[int, int]]:
    """The node of each thread of a script, and the thread of each operation by its index.

    A thread of a run calls several nodes, and its calls may overlap. A thread of a script has only
    one node and one sequence of calls. So one thread of a run may become several.
    """
    clients, threads = [*plan.clients], dict[int, int]()
    own = defaultdict(list, {pair: [pair[0]] for pair in enumerate(clients)})
    free_ns: defaultdict[int, float] = defaultdict(float)
    for it in history.operations:
        if it.final:
            continue
        thread = it.process % len(plan.clients)
        node = (it.node or "").removesuffix(OR_PEER)
        if plan.script is None and node in plan.nodes:
            some = own[thread, node]
            thread = next((one for one in some if free_ns[one] <= it.start), len(clients))
            if thread == len(clients):
                clients.append(node)
                some.append(thread)
            free_ns[thread] = it.end or it.start + plan.spec.operation_timeout_s * 1e9
        threads[it.index] = thread
    return tuple(clients), threads


@dataclass(frozen=True, slots=True)
class Divergence:
    """The first difference between two runs of one plan.

    Attributes:
        client: the client thread, or None for a final read.
        then: the client's operation in the first run, or None if it made no call.
        now: the client's operation in the second run, or None if it made no call.
    """

    client: int | None
    then: Operation | None
    now: Operation | None


def divergence(
    plan: Plan, then: History, now: History, *, exact: bool = False, original: Plan | None = None
) -> Divergence | None:
    """Finds the earliest operation that differs between two runs of one plan.

    ``then`` is the history of the first run, and ``now`` that of the second. Operations differ if
    their calls or answers differ. With ``exact``, their times must be equal, too. Returns None if
    there is no difference.

    ``original`` is the plan of the first run, if ``plan`` has a script that was made from that run.
    """
    first, second = _by_client(original or plan, then), _by_client(plan, now)
    found: list[tuple[int, Divergence]] = []
    for client in sorted(first.keys() | second.keys()):
        for one, other in zip_longest(first.get(client, ()), second.get(client, ())):
            if _equal(one, other, exact=exact):
                continue
            at_ns = (one or other).start
            thread = client if client < FIRST_FINAL else None
            found.append((at_ns, Divergence(thread, one, other)))
            break
    return min(found, key=lambda pair: pair[0])[1] if found else None


def _by_client(plan: Plan, history: History) -> dict[int, list[Operation]]:
    """The operations of each client thread in order, by the thread's number.

    Each final read has an entry of its own, under its process number.
    """
    _, threads = _threads(plan, history)
    by_client: defaultdict[int, list[Operation]] = defaultdict(list)
    for item in history.operations:
        by_client[threads.get(item.index, item.process)].append(item)
    return by_client


def _equal(one: Operation | None, other: Operation | None, *, exact: bool) -> bool:
    if one is None or other is None:
        return one is other
    if exact:
        return one == other
    return (one.call, one.outcome, one.result) == (other.call, other.outcome, other.result)


class Scripted:
    """A workload that repeats the calls of a script.

    Its history is checked in the same way as that of the original workload, ``like``. The script
    contains the time of each call. So this class also decides when clients make their calls
    (:class:`~harness.engine.clients.worker.Pacing`).
    """

    def __init__(self, script: Script, like: Workload) -> None:
        self.script = script
        self.name, self.model, self.checkers = like.name, like.model, like.checkers
        traits = WorkloadTraits.of(like)
        self.defines, self.catch_up = traits.defines, traits.catch_up
        self.application = traits.application
        calls = (*(it.call for it in script.calls), *(call for _, call in script.final))
        self.functions = frozenset(call.f for call in calls)
        self._last_ns: dict[int, int] = {}
        self._left: defaultdict[int, deque[ScriptedCall]] = defaultdict(deque)
        for item in script.calls:
            self._left[item.thread].append(item)

    def due_s(self, thread: int, now_s: float) -> float:
        """The time of the thread's next call, in seconds since the start of the load.

        This is ``now_s`` if the thread has no calls left.
        """
        left = self._left[thread]
        return max(now_s, left[0].at_ns / 1e9) if left else now_s

    def next(self, thread: int) -> Call | None:
        """The thread's next call. None if it has no calls left."""
        left = self._left[thread]
        if not left:
            return None
        self._last_ns[thread] = left[0].at_ns
        return left.popleft().call

    def extra(self, thread: int) -> int:
        """How many further calls the thread makes at the same time as its current call."""
        until_ns = self._last_ns[thread] + AT_ONCE_NS
        return sum(item.at_ns <= until_ns for item in self._left[thread])

    def ended(self, call: Call, completion: Completion) -> None:
        """Does nothing, because the calls do not depend on answers."""

    def final(self) -> Sequence[tuple[str | None, Call]]:
        """The final reads of the script."""
        return self.script.final
