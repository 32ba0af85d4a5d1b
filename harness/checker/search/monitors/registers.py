"""Decides whether the history of a register is linearizable, if every value is written once.

The register may have compare-and-set. This is the method of Gibbons & Korach, "Testing shared
memories" (1997), section 4, extended by chains of compare-and-set.

A *cluster* is the write of a value and all reads of this value. In a legal order, the operations of
a cluster are adjacent. A successful compare-and-set from a to b puts the cluster of b directly
after the cluster of a. Clusters that are joined in this way form a *block*. The order within a
block is fixed, except for reads of the same value.

Between blocks only real time matters. Let f be the first return in a block, and s the last call in
it. Block A must precede block B if and only if f(A) < s(B). The blocks have an order unless this
relation has a cycle.

If there is a cycle, there is also a cycle of only two blocks. To see this, let A be the block with
the lowest f in the cycle, and let P be the block before A, so that P must precede A. Some block X
of the cycle must precede P, so f(X) < s(P). Because f(A) is not greater than f(X), A must precede
P, too.

The interval between f and s is the *zone* of a block. A zone is *forward* if f < s, otherwise it is
*backward*. In a block with a forward zone, one operation returned before another one was called, so
the object has the block's values from f to s. Therefore two forward zones must not overlap, and no
forward zone may contain a whole backward zone. Two backward zones are always compatible.
"""

from __future__ import annotations

from bisect import bisect_left
from dataclasses import dataclass, field
from itertools import pairwise
from operator import attrgetter

from harness.checker.model import Kind
from harness.checker.search.monitors.intervals import NEVER, Decide, Intervals
from harness.checker.search.problem import Problem

_READ, _WRITE, _CAS = int(Kind.READ), int(Kind.WRITE), int(Kind.CAS)


@dataclass(slots=True)
class _Block:
    """The operations of a block, in order.

    ``first`` is the position of the first return among them, and ``last`` that of the last call.
    """

    first: float
    last: int = -1
    order: list[int] = field(default_factory=list)


def register(problem: Problem) -> Decide | None:
    """The monitor for a register.

    None if a value is written twice, or if there are operations besides reads, writes and
    compare-and-set.
    """
    classes, kinds, to = problem.classes, problem.kinds, problem.to
    if not set(kinds) <= {_READ, _WRITE, _CAS}:
        return None
    if any(kind == _CAS and problem.at[cls] == to[cls] for cls, kind in enumerate(kinds)):
        return None
    writers: dict[int, int] = {}
    for operation, cls in enumerate(classes):
        after = to[cls]
        if kinds[cls] == _READ or after == problem.mute:
            continue  # a mute value is never observed, so it may be written several times
        if after in writers or after == problem.initial:
            return None
        writers[after] = operation
    return _Zones(problem, writers).decide


class _Zones:
    def __init__(self, problem: Problem, writers: dict[int, int]) -> None:
        self.problem = problem
        self.writers = writers
        self.intervals = Intervals(problem)

    def decide(self, last: int) -> list[int] | None:
        problem, calls = self.problem, self.intervals.calls
        ends = self.intervals.ends(last)
        readers: dict[int, list[int]] = {}
        writes: list[int] = []
        for operation in self.intervals.by_call:
            if ends[operation] == NEVER:
                continue  # reads without a return are not needed; for writes see _add_unanswered
            cls = problem.classes[operation]
            if problem.kinds[cls] == _READ:
                readers.setdefault(problem.at[cls], []).append(operation)
            else:
                writes.append(operation)
        if not self._add_unanswered(writes, readers, last, ends):
            return None
        next_cas: dict[int, int] = {}
        for operation in writes:
            cls = problem.classes[operation]
            if problem.kinds[cls] == _CAS:
                next_cas[problem.at[cls]] = operation
        blocks = []
        for root in (None, *writes):
            if root is None or problem.kinds[problem.classes[root]] == _WRITE:
                block = self._block(root, readers, next_cas, ends)
                if not self.intervals.keeps_time(block.order, ends):
                    return None
                if block.order:
                    blocks.append(block)
        order = _sorted_blocks(blocks)
        if order is None or len(order) < len(writes) + sum(map(len, readers.values())):
            return None  # several compare-and-sets replaced one value, or they form a cycle
        assert all(calls[operation] < last for operation in order)
        return order

    def _add_unanswered(
        self, writes: list[int], readers: dict[int, list[int]], last: int, ends: list[float]
    ) -> bool:
        """Adds the unanswered operations whose value was observed.

        The other unanswered operations are left out. Their values are never observed, so a legal
        order remains legal without them.

        Returns:
            False if a value was observed that no operation can have written.
        """
        problem = self.problem
        classes, kinds, at = problem.classes, problem.kinds, problem.at
        expected = (at[classes[it]] for it in writes if kinds[classes[it]] == _CAS)
        observed = list(dict.fromkeys((*readers, *expected)))
        known = set(observed)
        for state in observed:
            if state == problem.initial:
                continue
            writer = self.writers.get(state)
            if writer is None or self.intervals.calls[writer] >= last:
                return False
            if ends[writer] == NEVER:
                writes.append(writer)
                cls = classes[writer]
                if kinds[cls] == _CAS and at[cls] not in known:
                    known.add(at[cls])
                    observed.append(at[cls])
        return True

    def _block(
        self,
        root: int | None,
        readers: dict[int, list[int]],
        next_cas: dict[int, int],
        ends: list[float],
    ) -> _Block:
        """A write and all operations that must follow it directly.

        If ``root`` is None, the block begins with the initial value instead of a write.
        """
        problem, calls = self.problem, self.intervals.calls
        block = _Block(first=NEVER)
        state, writer = problem.initial, root
        if root is None:
            block.first = -1
        while True:
            if writer is not None:
                block.order.append(writer)
                state = problem.to[problem.classes[writer]]
            if writer is not None and state == problem.mute:
                break
            block.order += readers.get(state, ())
            writer = next_cas.get(state)
            if writer is None:
                break
        for operation in block.order:
            block.first = min(block.first, ends[operation])
            block.last = max(block.last, calls[operation])
        return block


def _sorted_blocks(blocks: list[_Block]) -> list[int] | None:
    """The operations of all blocks in an order that respects real time. None if there is none.

    The blocks are sorted by the start of their zones (see the module's docstring). This is correct:
    if A must precede B, which means f(A) < s(B), the zone of A starts first.

    - If the zone of B is backward, it starts at s(B). The zone of A starts at f(A) or earlier.
    - If the zone of B is forward, it starts at f(B). If the zone of A did not start earlier, it
      would overlap the zone of B or lie within it. Then there is no order.
    """
    forward = sorted((it for it in blocks if it.first < it.last), key=attrgetter("first"))
    for one, other in pairwise(forward):
        if other.first < one.last:
            return None
    firsts = [it.first for it in forward]
    for block in blocks:
        if block.first > block.last:
            before = bisect_left(firsts, block.last) - 1
            if before >= 0 and forward[before].last > block.first:
                return None
    ranked = sorted(blocks, key=lambda it: min(it.first, it.last))
    return [operation for block in ranked for operation in block.order]
