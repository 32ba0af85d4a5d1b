"""What a run sees of a system from outside. Faults use it instead of the system's internals."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from itertools import takewhile
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from harness.core.operations import OR_PEER, Invoke, Operation, is_answer
from harness.core.points import Points
from harness.core.promises import Promises

if TYPE_CHECKING:
    from asyncio import Future  # It loads slowly, and checking a file does not need it.


@dataclass(slots=True)
class Succession:
    """Numbers the leaders of a system that reports no terms, in the order of their appearance."""

    _numbers: dict[str, int] = field(default_factory=dict)
    _last: int = 0

    def terms(self, named: Mapping[str, str | None], nodes: int) -> dict[str, int]:
        """Returns a number, which stands for a term, for each node that names itself as leader.

        ``named`` has the leader that each node names, and ``nodes`` is the size of the cluster.
        A node that does not answer keeps its number, because it may return as an old leader. It
        gets a new one when a majority follows it again.
        """
        followers = Counter(named.values())
        # Of several new leaders, the one with the most followers gets the highest number.
        for node in sorted(named, key=lambda candidate: followers[candidate]):
            has_majority = 2 * followers[node] > nodes
            is_back = has_majority and self._numbers.get(node) != self._last
            if named[node] != node:
                self._numbers.pop(node, None)
            elif node not in self._numbers or is_back:
                self._last += 1
                self._numbers[node] = self._last
        return {node: number for node, number in self._numbers.items() if node in named}


class OwnCalls(Protocol):
    """Clients that stay connected. Each method starts calls, and returns a future for their end."""

    @property
    def can_read(self) -> bool:
        """Whether a write has succeeded that a read can show. Not every workload has both."""

    def write(self, node: str, *, overwrites: bool = False) -> Future[None]:
        """Makes one write at a node. With ``overwrites``, it may replace or delete another one."""

    def writing_after(
        self, node: str, writes: int, *, overwrites: bool = False
    ) -> AbstractAsyncContextManager[None]:
        """Connects this number of clients before the block. Each makes one write right after it."""

    def read(self, node: str, since_ns: int | None = None) -> Future[None]:
        """Reads the last write of :meth:`write` at a node.

        With ``since_ns``, it reads those since this time instead, and a few older ones.
        """

    def read_latest(self, node: str) -> Future[None]:
        """Reads the last few writes of :meth:`write`, which a change of the leader may lose."""

    def read_interrupted(self, node: str, since_ns: int) -> None:
        """Waits for a node's open calls. Then reads there what any client has asked it to write
        between this time and now. Such writes may have been lost, or applied twice."""


@dataclass(slots=True)
class Observations:
    """The observations that all faults of a run share.

    Attributes:
        operations: the operations that have ended, in the order of their ends.
        now: returns the time since the start of the load, in nanoseconds.
        sets_pace: whether faults wait for what they observe of a load, instead of for fixed times.
        repeats_exactly: whether the seed decides the whole run, as in a simulation.
        read_back: ``read_back(nodes, keys)`` lets additional clients read this number of the last
            changed keys at each of the nodes. It does not wait.
        failovers_s: how long each observed failover took.
        election_s: the longest time for which a round has waited for an election.
        fails_over: False if the system has no failover, or the run has waited for one in vain.
        open: the calls that have not ended, by their index.
        write: lets an additional client write at a node, so that later writes cannot hide the loss
            of this one. It does not wait.
        own_calls: None if the calls of the run follow a script.
        leave_keys: makes clients continue with new keys, if their writes could hide a loss.
        overtake: makes clients change the keys among these values, and then leave them.
        sharded: the nodes of groups that had several leaders before the first fault.
        leader_turns: numbers the faults that have asked for one of these leaders, by their ids.
        entries: for each node that clients do not call, the nodes through which they use it.
        has_added: whether a removed node is known to have become a member again.
        repairs: a sentence for each try to repair a server that did not start. It grows.
        last_refusal: the error of the latest request that a fault has made in vain.
        longest_recovery_s: how long servers that run may take before they are blamed.
        has_stated_limit: whether the user has set this time, so that no wait may exceed it.
        promises: what the system owes.
        starved_ns: for how long the machine has been overloaded so far.
        shared_counts: the file in which the walks of a suite count together.
    """

    operations: Sequence[Operation] = ()
    now: Callable[[], int] = int
    sets_pace: bool = False
    repeats_exactly: bool = field(default=False, kw_only=True)
    read_back: Callable[[Collection[str], int], None] = lambda *_: None
    failovers_s: list[float] = field(default_factory=list)
    election_s: float = 0.0
    fails_over: bool = True
    succession: Succession = field(default_factory=Succession)
    open: Mapping[int, Invoke] = field(default_factory=dict)
    write: Callable[[str], None] = lambda _: None
    leave_keys: Callable[[], None] = lambda: None
    overtake: Callable[[Collection[str]], None] = field(default=lambda _: None, kw_only=True)
    points: Points = field(default_factory=Points)
    shared_counts: Path | None = field(default=None, kw_only=True)
    sharded: set[str] = field(default_factory=set)
    leader_turns: dict[str, int] = field(default_factory=dict)
    entries: Mapping[str, Sequence[str]] = field(default_factory=dict)
    own_calls: OwnCalls | None = None
    has_added: bool = field(default=False, kw_only=True)
    repairs: Sequence[str] = field(default=(), kw_only=True)
    last_refusal: str = field(default="", kw_only=True)
    longest_recovery_s: float = field(default=0.0, kw_only=True)
    has_stated_limit: bool = field(default=False, kw_only=True)
    promises: Promises = field(default=Promises(), kw_only=True)
    starved_ns: Callable[[], int] = field(default=int, kw_only=True)

    def called_for(self, nodes: Collection[str]) -> list[str]:
        """The nodes that clients call in order to use these nodes."""
        return [*dict.fromkeys(entry for node in nodes for entry in self.entries.get(node, [node]))]

    def acknowledged(self, nodes: Collection[str], since_ns: int) -> Iterator[Operation]:
        """The writes that began after ``since_ns`` and that the nodes answered, the last first."""
        nodes = self.called_for(nodes)
        return (call for call in self.answers(since_ns) if is_acknowledged(call, nodes, since_ns))

    def has_answered(self, node: str, since_ns: int) -> bool:
        """Whether a call at a node got its answer after ``since_ns``."""
        answers = self.answers(since_ns)
        return any(answer.node == node and not answer.call.function.local for answer in answers)

    def has_changed(self, since_ns: int) -> bool:
        """Whether any write got its answer after ``since_ns``, even one that began earlier."""
        return any(answer.call.function.changes for answer in self.answers(since_ns))

    def answers(self, since_ns: int) -> Iterator[Operation]:
        """The calls that got an answer after ``since_ns``, the last first."""
        recent = takewhile(
            lambda call: (call.end or since_ns) >= since_ns, reversed(self.operations)
        )
        return (call for call in recent if is_answer(call.outcome, call.error))


def is_acknowledged(it: Operation, nodes: Collection[str], since_ns: int) -> bool:
    """Whether this is a write that began after ``since_ns``, and that one of the nodes answered."""
    node = (it.node or "").removesuffix(OR_PEER)
    if node not in nodes or it.start < since_ns:
        return False
    return it.call.function.changes and is_answer(it.outcome, it.error)
