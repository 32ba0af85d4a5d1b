"""The main search for a legal order. It keeps an antichain of configurations.

The search walks through the events in order. It keeps all *configurations* to which a legal order
of the operations so far can have led. A configuration is the state of the object and the set of
open operations that have been linearized (*used*).

Operations are linearized just in time (Lowe, "Testing for linearizability", 2017, section 3): only
when an operation returns, the search linearizes this operation, and before it any other open
operations that it needs. No legal order is lost by waiting, because these operations are still
open. If no configuration lets an operation return, no legal order exists, and this return is the
first event that no legal order gets past.

Without pruning, the search is exponential in the number of open operations. *All* unanswered
operations are among them, because they stay open for ever. The numbered rules below prune the
search. Each has a reason why it does not change a verdict.

The rules use these terms:

- An *observer* is an operation that changes nothing.
- A *total* operation is allowed in every state.
- A *blind write* is a total operation whose new state does not depend on the old one.
- Operations of one *class* have the same effect in every state.
- A configuration A *dominates* B if whatever can happen after B can happen after A with the same
  states in between. Then B can be dropped.

1. Observers at once. A configuration linearizes every open observer that its state allows, because
   an observer changes nothing. If A and B differ only in an observer that only A has used, A
   dominates B, because A can do the same as B and skip the observer. ``used`` does not contain the
   observers that the current state allows. They are added when the state is left.

2. Absorbed operations. If a total operation takes effect immediately before a blind write, its
   effect is never observed: the write *absorbs* it. So at each blind write, every open total
   operation that is not used becomes *free*. A free operation may count as absorbed by this write,
   or may still take effect later. Free dominates used, because the state is the same, and a free
   operation may do nothing, like a used one. Free also dominates *untouched* (neither used nor
   free), because a free operation can do the same as an untouched one, and may also do nothing.

   When a free operation returns, two cases are kept: it was absorbed, so the configuration stays as
   it is, or it takes effect now. Without the second case, a later read of its value would find no
   write of it. When an untouched operation returns, it takes effect now. The search does not try to
   let an open blind write absorb it, because this write can also take effect later, when it
   returns.

3. Operations of one class are used in order of return, and then the unanswered ones in order of
   call. To see why, let w and w' be open operations of one class, and let w return first. If a
   legal order uses w' before w, the two can change places, because they have the same effect. Both
   still take effect before they return. If w was absorbed or w' is unanswered, w' need not take
   effect at all.

   There is one exception. If w is free and w' is not, both are tried, because w may have been
   absorbed and w' must still be used. (After a blind write both are free.) Unanswered operations
   never have to take effect, so a configuration that has used fewer of them dominates.

4. An antichain for each state. This combines rules 1 to 3. B is dropped if A has the same state and
   these conditions are met: A has used every observer that B has used. A has used no unanswered
   operation that B has not used. Every other operation is free in A, or has the same status in A
   and B.

5. No useless steps. When an operation returns, the search takes steps until this operation is
   linearized. A step of another, total operation is left out if the new state allows no other open
   observer and enables no other step. Two kinds of steps do not count as enabled:

   - Blind writes. After them, the object has forgotten the step that was left out. Its operation is
     then free instead of used, or not used at all if it is unanswered (rules 2 and 3).
   - Steps of total or unanswered operations that lead to the *mute* state (see
     :class:`~harness.checker.search.problem.Problem`). In this state only total operations are
     allowed and nothing is observed, so whatever happens there can also happen without the step
     that was left out.

   If total operations commute (sets, counters, queues without order), a step enables no other total
   operation, because the step can also be taken after them. The exception is an observer that needs
   the state in between.

States that no operation can tell apart are merged before the search begins (``Model.project``).
Examples are values that are never observed, and lists that are not a prefix of any list that was
read.
"""

from __future__ import annotations

from collections.abc import Iterator
from copy import copy
from typing import NamedTuple, Self

from harness.checker.model import Kind
from harness.checker.search.limits import Budget
from harness.checker.search.problem import Problem, Solution
from harness.checker.search.witness import Trail, linearization


class Configuration(NamedTuple):
    """What a legal order has done with the open operations so far. The state is stored separately.

    Attributes:
        used: a bit for each open operation that has been linearized.
        free: a bit for each open operation that may already have taken effect unnoticed, or may
            still take effect later (rule 2).
        trail: the steps that led to this configuration. The legal order is made from them.
    """

    used: int
    free: int
    trail: Trail


def search(problem: Problem, budget: Budget) -> Solution:
    """Searches for a legal order.

    A greedy search is tried first, because unanswered dequeues can make the full search very slow.
    Each of them may have removed any element, which leads to too many configurations to keep all of
    them.

    Raises:
        LimitReached: the budget is used up.
    """
    walk = Antichain(problem, budget, greedy=True)
    dead = walk.run()
    if dead is not None:
        walk = Antichain(problem, budget)
        dead = walk.run()
    return Solution(None if dead is not None else walk.order(), dead, walk.visited, walk.widest)


class Antichain:
    """A search for a legal order. A further call of ``run`` continues where the last one stopped.

    Attributes:
        greedy: the search takes the first steps that let an operation return, and leaves out all
            others. If it finds an order, the order is legal. If it finds none, this proves nothing.
        configurations: the configurations that are carried, by state.
        bits: the open operations with their bits, in order of return.
        visited: the number of configurations visited.
        widest: the highest number of configurations carried at once.
    """

    def __init__(self, problem: Problem, budget: Budget, *, greedy: bool = False) -> None:
        self.problem = problem
        self.budget = budget
        self.greedy = greedy
        _, self.ends = problem.intervals()
        self.position = 0
        self.configurations = {problem.initial: [Configuration(0, 0, None)]}
        self.bits: dict[int, int] = {}
        self.visited = 0
        self.widest = 1
        # Masks of open operations. Observers change nothing. Total operations return and are
        # allowed in every state. Unanswered operations never return.
        self._open = self._observers = self._total = self._unanswered = 0
        self._allowed: dict[int, int] = {}

    def run(self, last: int | None = None) -> int | None:
        """Walks through the events before position ``last`` (default: all).

        Returns:
            The position of the first return that no configuration gets past, or None.

        Raises:
            LimitReached: the budget is used up.
        """
        events = self.problem.events
        last = len(events) if last is None else last
        for position in range(self.position, last):
            operation = events[position] >> 1
            if not events[position] & 1:
                self.call(operation, ~self._open & (self._open + 1))
            elif not self._return(operation, position):
                self.position = position
                return position
        self.position = last
        return None

    def order(self) -> list[int]:
        """A legal order of all events. Call this only if the last ``run`` returned None."""
        return linearization(self.problem, next(iter(self.configurations.values()))[0].trail)

    def fork(self, problem: Problem) -> Self:
        """An independent copy of this search, which continues on another problem.

        Both problems must have the same events up to the current position.
        """
        other = copy(self)
        other.problem = problem
        _, other.ends = problem.intervals()
        other.configurations = {state: list(old) for state, old in self.configurations.items()}
        other.bits, other._allowed = dict(self.bits), {}
        return other

    def possible(self) -> set[int]:
        """The states in which the object can be now, over all legal orders of the events so far."""
        return set(self._reach(0, self.position, {}))

    def call(self, operation: int, bit: int) -> None:
        """Processes the call of an operation. ``bit`` stands for the operation until it returns."""
        problem = self.problem
        kind = problem.kinds[problem.classes[operation]]
        self.bits[operation] = bit
        self.bits = dict(sorted(self.bits.items(), key=self._end))
        self._open |= bit
        self._allowed = {}
        if kind <= Kind.QUERY:
            self._observers |= bit
        elif not problem.returned[operation]:
            self._unanswered |= bit
        elif kind in (Kind.WRITE, Kind.UPDATE):
            self._total |= bit

    def _end(self, entry: tuple[int, int]) -> int:
        return self.ends[entry[0]]

    def _return(self, operation: int, position: int) -> bool:
        """Processes the return of an operation.

        Removes the configurations in which the operation cannot have been linearized.

        Returns:
            Whether any configuration is left.
        """
        bit = self.bits[operation]
        accepted: dict[int, list[Configuration]] = {}
        self._reach(bit, position, accepted)
        if not accepted:
            return False
        del self.bits[operation]
        self._open &= ~bit
        self._observers &= ~bit
        self._total &= ~bit
        self._allowed = {}
        self.configurations = {}
        for state, found in accepted.items():
            kept = self.configurations[state] = []
            for used, free, trail in found:
                self._add(Configuration(used & ~bit, free & ~bit, trail), kept, state)
        self.widest = max(self.widest, sum(map(len, self.configurations.values())))
        return True

    def _reach(
        self, bit: int, position: int, accepted: dict[int, list[Configuration]]
    ) -> dict[int, list[Configuration]]:
        """Finds the configurations in which the operation with this bit is linearized.

        They are added to ``accepted``. Steps that do not help to linearize this operation are left
        out (rule 5). If ``bit`` is 0, there is no such operation, and all possible steps are taken.

        Returns:
            All configurations that were reached.
        """
        reached = {state: list(found) for state, found in self.configurations.items()}
        queue: list[tuple[int, Configuration]] = []
        for state, found in self.configurations.items():
            allowed = self.allowed(state)
            for one in found:
                if (one.used | one.free | allowed) & bit:
                    accepted.setdefault(state, []).append(one)
                if not (one.used | allowed) & bit:
                    queue.append((state, one))
        for state, one in queue:
            self.budget.check()
            if self.greedy and accepted:
                break
            for operation, after, used, free in self._steps(state, one):
                done = (used | self.allowed(after)) & bit
                if bit and not done and self._is_useless(operation, after, used):
                    continue
                step = Configuration(used, free, (one.trail, position, operation, after))
                if self._add(step, reached.setdefault(after, []), after):
                    if done:
                        accepted.setdefault(after, []).append(step)
                    else:
                        queue.append((after, step))
        self.visited += len(queue)
        return reached

    def allowed(self, state: int) -> int:
        """A bit mask of the open operations that ``state`` allows and that do not change it."""
        known = self._allowed.get(state)
        if known is None:
            successors, classes = self.problem.next, self.problem.classes
            known = 0
            for operation, bit in self.bits.items():
                if self._observers & bit and successors(state, classes[operation]):
                    known |= bit
            self._allowed[state] = known
        return known

    def _steps(self, state: int, one: Configuration) -> Iterator[tuple[int, int, int, int]]:
        """The operations that can be linearized next.

        Each one is given as (operation, state, used, free). The last three describe the
        configuration after this step.
        """
        problem = self.problem
        used = one.used | self.allowed(state)  # rule 1
        tried: dict[int, int] = {}
        for operation, bit in self.bits.items():
            cls = problem.classes[operation]
            blind = problem.kinds[cls] == Kind.WRITE
            if (used | self._observers) & bit:
                continue
            if cls in tried and not (tried[cls] and bit & ~one.free & ~self._unanswered):
                continue  # rule 3
            tried[cls] = 0 if blind else one.free & bit
            free = (self._total & ~used if blind else one.free) & ~bit  # rule 2
            for after in problem.next(state, cls):
                # An unanswered write of the current state can still absorb other operations.
                if after != state or free != one.free or not self._unanswered & bit:
                    yield operation, after, used | bit, free

    def _is_useless(self, operation: int, after: int, used: int) -> bool:
        """Whether a step that does not linearize the returning operation is left out (rule 5)."""
        problem = self.problem
        kinds, classes = problem.kinds, problem.classes
        if kinds[classes[operation]] not in (Kind.WRITE, Kind.UPDATE):
            return False
        if self.allowed(after) & ~used:
            return False
        if after == problem.mute:
            return True
        for other, bit in self.bits.items():
            kind = kinds[classes[other]]
            if used & bit or kind == Kind.WRITE:
                continue
            if problem.commutes:
                if kind != Kind.UPDATE:
                    return False
            elif kind > Kind.QUERY:
                following = problem.next(after, classes[other])
                forgotten = kind == Kind.UPDATE or self._unanswered & bit
                if following and not (forgotten and following == (problem.mute,)):
                    return False
        return True

    def _add(self, new: Configuration, kept: list[Configuration], state: int) -> bool:
        """Adds a configuration to ``kept``, unless one in ``kept`` dominates it (rule 4).

        All configurations in ``kept`` have the same state.

        Returns:
            Whether it was added.
        """
        unseen = self._observers & ~self.allowed(state)
        others = ~(self._observers | self._unanswered)

        def dominates(one: Configuration, two: Configuration) -> bool:
            return not (
                two.used & ~one.used & unseen
                | one.used & ~two.used & self._unanswered
                | (one.used ^ two.used | two.free) & ~one.free & others
            )

        if any(dominates(one, new) for one in kept):
            return False
        kept[:] = [one for one in kept if not dominates(new, one)]
        kept.append(new)
        return True
