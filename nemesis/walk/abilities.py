"""What a system has shown that it can do. If it has not shown what it owes, the verdict asks.

A store may refuse a connected majority by design. So it is blamed only after three kinds of tests,
in which one bare majority takes over from another. *The circle* is a series of hops with all these.

| test | the stores that fail it |
|---|---|
| each node is absent once | those without failover, or with a larger quorum for elections |
| each node is once the only one that has the last write | those with a witness |
| a new leader is lost before its first write | those that promote only a recorded standby |

Weighted votes can pass these tests, so a majority must also have served alone before.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from itertools import combinations

from harness.core.walks import WORKED, Tally
from harness.nemesis.selectors import majority
from harness.nemesis.walk.learnt import Learnt

REFUSALS = 2
"""A walk leaves out a way or a method that has had no effect this often, and never one."""
_FAILED = "failed: "


@dataclass(slots=True)
class Abilities:
    """Follows the majorities and the requests of one walk.

    Attributes:
        last_writers: the nodes that have taken the last write alone, until a link changes.
        new_leaders: the nodes that may have been elected since, until a link changes.
    """

    nodes: Collection[str]
    learnt: Learnt
    tally: Tally
    last_writers: Collection[str] = ()
    new_leaders: Collection[str] = ()

    def note_new_links(self) -> None:
        self.last_writers = self.new_leaders = ()

    def tests_in(self, nodes: Collection[str]) -> list[str]:
        """The tests that these nodes pass if they are the next to take a write."""
        size, count = majority(len(self.nodes)), len(self.nodes)
        if len(nodes) != size:
            return []
        if self.new_leaders and {*nodes}.isdisjoint(self.new_leaders):
            return self._tests((), (), loses_leader=True)
        shared = {*nodes} & {*self.last_writers}
        if len(self.last_writers) == size and len(shared) == 2 * size - count:
            return self._tests({*self.nodes} - {*nodes}, shared, loses_leader=False)
        return []

    def _tests(
        self, absent: Iterable[str], handing_on: Iterable[str], *, loses_leader: bool
    ) -> list[str]:
        names = [f"take-over without {node}" for node in sorted(absent)]
        names += (f"take-over through {node}" for node in sorted(handing_on))
        names += ["take-over from a new leader"] if loses_leader else []
        return [f"{name} of {len(self.nodes)} nodes" for name in names]

    def note_tests(self, tests: Iterable[str], *, has_served: bool) -> None:
        if has_served or not self.has_passed_circle:
            for test in tests:
                self.learnt.add(test if has_served else _FAILED + test)

    @property
    def _open_tests(self) -> list[str]:
        """A store may pass a test by luck, or fail it on a busy machine, so all tries count."""
        tests = self._tests(self.nodes, self.nodes, loses_leader=True)
        return [test for test in tests if self.learnt[test] <= self.learnt[_FAILED + test]]

    @property
    def has_passed_circle(self) -> bool:
        return not self._open_tests

    @property
    def failed_circles(self) -> int:
        """How often the worst of the tests has failed that the store has not passed."""
        return max((self.learnt[_FAILED + test] for test in self._open_tests), default=0)

    def can_serve(self, nodes: Collection[str]) -> bool:
        """Whether these nodes have shown that they serve alone, whatever has happened before."""
        sizes = range(majority(len(self.nodes)), len(nodes) + 1)
        groups = (group for size in sizes for group in combinations(nodes, size))
        return self.has_passed_circle and any(self.learnt[self._write(one)] for one in groups)

    def _write(self, nodes: Iterable[str]) -> str:
        return f"write by {' '.join(sorted(nodes))} of {len(self.nodes)} nodes"

    def note_write(self, nodes: Collection[str]) -> None:
        self.last_writers = nodes
        self.learnt.add(self._write(nodes))

    def has_worked(self, method: str) -> bool:
        return bool(self.learnt[WORKED + method])

    def is_broken(self, method: str) -> bool:
        return self.learnt[_FAILED + method] >= REFUSALS and not self.has_worked(method)

    def note_success(self, method: str) -> None:
        self.learnt.add(WORKED + method)
        self.tally.broken_methods.pop(method, None)

    def note_failure(self, method: str, error: str) -> None:
        """Notes a request that a healed cluster has not completed."""
        self.learnt.add(_FAILED + method)
        if not self.has_worked(method):
            self.tally.broken_methods[method] = error
