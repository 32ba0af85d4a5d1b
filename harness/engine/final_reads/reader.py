"""Makes the final reads of a run, after all faults have been undone.

Followers of many systems refuse all requests. So if a node refuses a call or does not answer, the
other nodes are asked as well.

If a suite has chosen large data and the final reads take more than 5 s, it may read the remaining
keys at only one node.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import count, groupby
from math import inf

from harness.analysis.keys import TAKING, final_reads, keys_of, unread
from harness.analysis.replicas import final_differences
from harness.analysis.service import LEAST_CALLS
from harness.core.clients.eventual import WithCalls, calls_by_key
from harness.core.cluster import Cluster
from harness.core.errors import NodeFailure
from harness.core.history.steps import only_reads
from harness.core.operations import FIRST_FINAL, NOT_SENT, Call, Completion, Outcome, is_answer
from harness.core.protocols import Client, FaultContext, Target, Workload
from harness.core.traits import WorkloadTraits
from harness.core.units import SECOND
from harness.core.util.tasks import together
from harness.core.values import Value
from harness.engine.clients.fresh_clients import QUESTION_S, FreshClients, at_any
from harness.engine.clients.worker import MakeClient, perform
from harness.engine.final_reads.catch_up import catch_up
from harness.engine.final_reads.eventual_rules import EventualRules
from harness.engine.final_reads.outdated_reads import outdated_reads
from harness.engine.journal import Journal

PATIENCE_NS = 30 * SECOND
"""How long all calls without an answer may take together.

After that, nodes that did not answer their last call are not asked again.
"""

SHORT_PATIENCE_NS = 5 * SECOND
"""It replaces that limit if the cluster has already used up the time for its recovery."""

READY_S = 10.0
"""How long the final reads wait for a cluster that has stopped serving."""

FIRST_PAUSE_S = 0.5
"""The pause before reads of old data are repeated. The time of waiting doubles with each pause."""

SETTLE_S = 1.0
"""Replicas that have the data after this time were only late, and have lost nothing."""

MOST_REPEATS = 10_000
"""The number of further dequeues for all queues together. A queue may never become empty."""

Step = tuple[Call, Sequence[str]]
"""A call, and the nodes that the workload wants to ask."""


@dataclass(slots=True)
class FinalReads:
    """Makes the final calls of a workload, one after the other.

    Attributes:
        exact: whether to make only the calls of the workload. A script of a simulated run already
            contains the calls that were made again.
        everywhere: whether to read each key from every node. Only the answers of all nodes show
            whether data is lost, or missing at some nodes. Transactions may have too many keys for
            this, so their workload chooses the nodes.
        hurry_ns: from this time on, the workload chooses the nodes despite ``everywhere``. Only
            reads of old data are then repeated at every node.
        lag_s: how long all nodes may return old data. Reads of such data are repeated until then.
        agree_s: for how much of this time reads are also repeated if the nodes differ.
        settles: whether a cluster gets such reads a second time, even without ``lag_s``.
        recovery_s: how long a workload's ``catch_up`` or an application's eventual rules may wait.
        insist_s: for how long a key that no node has returned is asked again.
        quiet_s: the longest wait before eventual rules are confirmed.
        at_once: whether the nodes get the same read at the same time. A read may take as long as
            a write, and a walk leaves many keys.
        drains: whether to dequeue until each queue is empty. The workload cannot count the
            elements of a queue that may deliver them again.
        make_client: makes the clients, if the target does not.
        is_stuck: whether the cluster has already used up the time for its recovery.
        fresh: asks with fresh clients if no node answers. The reads then continue with these.
        silent: the nodes that refused their last call, or did not answer it.
        last: the node that answered last.
        until_ns: when :data:`PATIENCE_NS` is over. Each answered call moves this time back by the
            time that the call took.
    """

    cluster: Cluster
    target: Target
    workload: Workload
    journal: Journal
    nodes: Sequence[str]
    timeout_s: float
    exact: bool = False
    everywhere: bool = False
    hurry_ns: float = field(default=inf, kw_only=True)
    lag_s: float = 0.0
    agree_s: float = 0.0
    settles: bool = field(default=False, kw_only=True)
    recovery_s: float = 0.0
    insist_s: float = field(default=0.0, kw_only=True)
    quiet_s: float = field(default=inf, kw_only=True)
    at_once: bool = field(default=False, kw_only=True)
    drains: bool = field(default=False, kw_only=True)
    make_client: MakeClient | None = None
    is_stuck: bool = False
    fresh: FreshClients | None = field(default=None, kw_only=True)
    silent: set[str] = field(default_factory=set)
    last: str | None = None
    until_ns: int = 0
    # Clients of the load have lower numbers.
    _processes: Iterator[int] = field(default_factory=lambda: count(FIRST_FINAL))
    _owners: dict[str, int] = field(default_factory=dict)
    _clients: dict[str, Client] = field(default_factory=dict)
    """One client makes all calls at a node, because a client may take long to start."""
    _calls: dict[Value, Value] = field(default_factory=dict)
    _unanswered: list[str] = field(default_factory=list)
    """The nodes of the calls since the last answer."""
    _has_doubted: bool = False
    _is_empty: dict[Call, bool] = field(default_factory=dict)
    """Whether the last answer to each dequeue was that the queue is empty."""

    async def run(self) -> bool:
        """Makes all calls. Returns whether it gave up waiting for data that may be late.

        The calls that no node answered are made again at the end, because the cluster may have
        elected a new leader in the meantime.
        """
        try:
            if reads := WorkloadTraits.of(self.workload).catch_up:
                reads.begin(self.journal.operations)
                await catch_up(reads, self._continue, self.recovery_s)
                return bool(reads.missing())
            gave_up = not await self._rules_hold()
            return await self._run(self._steps()) or gave_up
        finally:
            for client in self._clients.values():
                await client.close()

    async def _rules_hold(self) -> bool:
        app = WorkloadTraits.of(self.workload).application
        if app is None or not app.rules:
            return True
        self._calls = calls_by_key(app, self.journal.operations)
        rules = [Call(rule.f, key) for key in self._calls for rule in app.rules]
        limit_s = self.recovery_s if rules else 0
        return await EventualRules(rules, self.nodes, self._continue, limit_s).hold(self.quiet_s)

    async def _run(self, steps: Iterable[Step]) -> bool:
        """Makes the calls, and repeats those that got no answer or old data.

        Returns whether the wait for late data has used up ``lag_s``.
        """
        if self.exact:
            for call, nodes in steps:
                for node in nodes:
                    await self._ask(node, call)
            return False
        unanswered = await self._make(steps)
        await self._retry(unanswered)
        if self.drains:
            await self._drain()
        if self.journal.now() >= self.hurry_ns and len(self.nodes) > 1:
            outdated = outdated_reads(self.journal.operations)
            await self._make((call, self._serving()) for call in outdated)
        return await self._await_late_data()

    async def _retry(self, left: Sequence[Step]) -> None:
        """Repeats the calls that no node has answered, once the cluster is ready again."""
        until_ns = self.journal.now() + self.insist_s * SECOND
        if not left or self.is_stuck:
            return
        first_call, _ = left[0]
        await self._doubt_clients(first_call)  # Few keys make too few calls to cause this.
        with suppress(NodeFailure):
            await self.target.await_ready(self.cluster, READY_S)
            self.silent.clear()
            left = await self._make(left)
        if self.insist_s:
            await self._insist(left, until_ns)

    async def _await_late_data(self) -> bool:
        """Repeats the reads of old data with growing pauses. Returns whether ``lag_s`` is over."""
        settles = self.settles and len(self.nodes) > 1 and not self.lag_s
        if settles and (old := self._to_repeat(must_agree=True)):
            await self._repeat(old, SETTLE_S)
        waited_s = 0.0
        while waited_s < self.lag_s:
            old = self._to_repeat(must_agree=waited_s < self.agree_s)
            if not old:
                break
            pause_s = min(max(waited_s, FIRST_PAUSE_S), self.lag_s - waited_s)
            waited_s += pause_s
            await self._repeat(old, pause_s)
        return waited_s >= self.lag_s > 0

    async def _drain(self) -> None:
        """Repeats the dequeues that returned an element, while they get an answer."""
        left = MOST_REPEATS
        for call in [*self._is_empty]:
            while left and not self._is_empty[call]:
                left -= 1
                if not await self._is_answered(call, self._serving()[:1]):
                    break

    async def _insist(self, left: Sequence[Step], until_ns: float) -> None:
        """Asks for each unread key on its own, until one has used up the time.

        The pauses grow, because the calls are recorded, and an unanswered one may take effect.
        """
        missing = unread(final_reads(self.journal.operations)).keys()
        left = [step for step in left if not missing.isdisjoint(keys_of(step[0]))]
        for place, (call, _) in enumerate(left):
            rounds = 0
            pause_s = FIRST_PAUSE_S
            was_last_try = False
            while not await self._is_answered_anywhere(call):
                rounds += 1
                if was_last_try:
                    self.is_stuck = True
                    await self._make(step for step in left[place:] if step[0] != call)
                    return
                left_s = (until_ns - self.journal.now()) / SECOND
                was_last_try = rounds >= LEAST_CALLS - 1 and left_s <= pause_s
                await asyncio.sleep(max(0, min(pause_s, left_s)))
                pause_s = min(2 * pause_s, READY_S)

    async def _is_answered_anywhere(self, call: Call) -> bool:
        for node in self.nodes:
            if await self._ask(node, call):
                return True
        return False

    async def _repeat(self, reads: Sequence[Call], pause_s: float) -> None:
        await asyncio.sleep(pause_s)
        # The only node that has the data may have been silent. It gets one call in each round.
        self.silent.clear()
        await self._make((call, self._serving()) for call in reads)

    def _to_repeat(self, *, must_agree: bool) -> Sequence[Call]:
        """The reads of old data. With ``must_agree``, also the reads on which the nodes differ."""
        operations = self.journal.operations
        differing: list[Call] = []
        if self.everywhere and must_agree:
            differing = [copy.read.call for copy, _ in final_differences(operations)]
        return [*dict.fromkeys((*outdated_reads(operations), *differing))]

    def _patience_ns(self) -> int:
        return SHORT_PATIENCE_NS if self.is_stuck else PATIENCE_NS

    def _serving(self) -> Sequence[str]:
        return [node for node in self.nodes if node not in self.silent] or self.nodes

    def _steps(self) -> Iterator[Step]:
        """The calls of the workload. Reads of the same key at several nodes are one step."""
        calls = [
            (node or self.nodes[(FIRST_FINAL + place) % len(self.nodes)], call)
            for place, (node, call) in enumerate(self.workload.final())
        ]
        for call, group in groupby(calls, key=lambda pair: pair[1]):
            nodes = [node for node, _ in group]
            if call.function.reads and self.journal.now() < self.hurry_ns:
                yield call, self.nodes if self.everywhere and not self.exact else nodes
            elif only_reads(call):
                yield call, nodes
            else:
                yield from ((call, [node]) for node in nodes)

    async def _make(self, steps: Iterable[Step]) -> list[Step]:
        """Makes calls. Returns those that no node answered."""
        self.until_ns = self.journal.now() + self._patience_ns()
        return [step for step in steps if not await self._is_answered(*step)]

    async def _is_answered(self, call: Call, wanted: Sequence[str]) -> bool:
        """Makes a call at the ``wanted`` nodes. If none of them answers, asks the other nodes.

        Returns True if a node answered, or if the call must not be repeated. A change that writes
        a value must not be repeated, because it may still take effect.
        """
        patient = self.journal.now() < self.until_ns
        asked = self._first_asked(wanted, is_patient=patient)
        if not asked:
            index = self.journal.invoke(next(self._processes), wanted[0], call)
            self.journal.complete(index, Completion(Outcome.FAIL, error=NOT_SENT))
        function = call.function
        are_different_nodes = len({*asked}) == len(asked) > 1
        if self.at_once and not function.changes and are_different_nodes:
            answers = await together(*(self._ask(node, call) for node in asked))
        else:
            answers = [await self._ask(node, call) for node in asked]
        if function.blind or (function.argument and not function.session and not only_reads(call)):
            return True
        while patient and not any(answers) and len(asked) < len(self.nodes):
            asked.append(await self._other(asked))
            answers.append(await self._ask(asked[-1], call))
        return any(answers)

    def _first_asked(self, wanted: Sequence[str], *, is_patient: bool) -> list[str]:
        """The ``wanted`` nodes that are not silent, or else the node that answered last.

        While patience lasts, silent nodes are asked too, if several are wanted or no other is left.
        """
        answering = [node for node in wanted if node not in self.silent]
        if not answering and self.last is not None and self.last not in self.silent:
            answering = [self.last]
        if is_patient and (len(wanted) > 1 or not answering):
            return [*wanted]
        return answering

    async def _other(self, asked: Sequence[str]) -> str:
        """The best node that was not asked yet: the one that answered last, or the leader."""
        others = [node for node in self.nodes if node not in asked]
        if self.last in others:
            return self.last
        leader = await FaultContext(self.cluster, self.target, "").leading()
        return leader.node if leader is not None and leader.node in others else others[0]

    async def _continue(self, node: str, call: Call) -> Completion:
        """Makes a call with the same process as before, as long as its client lasts."""
        if node not in self._clients:
            self._owners[node] = next(self._processes)
        return await self._call(self._owners[node], node, call)

    def _client(self, process: int, node: str) -> Client:
        if node not in self._clients:
            make = self.make_client or self.target.client
            self._clients[node] = make(self.cluster, node, process)
        return self._clients[node]

    async def _call(self, process: int, node: str, call: Call) -> Completion:
        """Makes and records a call. If no node answers for a while, lets fresh clients try."""
        client = self._client(process, node)
        client = WithCalls(client, self._calls) if call.function.eventual else client
        done = await perform(self.journal, client, process, node, call, self.timeout_s)
        if done.outcome is Outcome.INFO:
            await self._clients.pop(node).close()
        self.workload.ended(call, done)
        if call.f == TAKING and is_answer(done.outcome, done.error):
            self._is_empty[call] = done.value is None
        if is_answer(done.outcome, done.error):
            self._unanswered.clear()
        else:
            self._unanswered.append(node)
            if len(self._unanswered) >= LEAST_CALLS and {*self._unanswered} >= {*self.nodes}:
                await self._doubt_clients(call)
        return done

    async def _doubt_clients(self, call: Call) -> None:
        """Lets fresh clients take over, if they get an answer that no node gives the usual ones."""
        fresh = self.fresh
        if fresh is None or self.is_stuck or self._has_doubted:
            return
        self._has_doubted = True
        repeated = fresh.repetition(call)
        # Of several client processes, only the one with these clients may be stuck.
        usual = partial(at_any, self.nodes, partial(self._is_answered_again, call))
        question = repeated or fresh.readiness(QUESTION_S)
        has_taken_over = await fresh.take_over(question, None, usual if repeated else None)
        if has_taken_over:
            self._has_doubted = False
            self._unanswered.clear()
            self.silent.clear()
            self.until_ns = self.journal.now() + self._patience_ns()

    async def _is_answered_again(self, read: Call, node: str) -> bool:
        """Repeats a read with the client of a node. It is not recorded."""
        process = next(self._processes)
        done = await perform(
            Journal(), self._client(process, node), process, node, read, self.timeout_s
        )
        return is_answer(done.outcome, done.error)

    async def _ask(self, node: str, call: Call) -> bool:
        """Makes a call at a node. Returns whether the node answered."""
        began_ns, until_ns = self.journal.now(), self.until_ns
        done = await self._call(next(self._processes), node, call)
        if not is_answer(done.outcome, done.error):
            self.silent.add(node)
            return False
        self.silent.discard(node)
        self.last = node
        self.until_ns = max(self.until_ns, until_ns + self.journal.now() - began_ns)
        return True
