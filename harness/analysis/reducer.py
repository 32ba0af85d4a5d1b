"""The one reducer. Plans, walks, crash cases, scenarios and histories only propose changes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Hashable, Iterable, Iterator
from dataclasses import dataclass
from typing import Generic, TypeVar

F = TypeVar("F")
"""A failure: the steps that have failed, and what their trial has shown."""
C = TypeVar("C")
"""A candidate: the steps of a trial."""


@dataclass(frozen=True, slots=True)
class Proposal(Generic[C]):
    """A change that may make a failure smaller.

    Attributes:
        change: identifies it, also after another change has made the failure smaller.
        make: returns the candidate, or None if the change is not possible.
        name: describes the change for the user.
        runs: the number of passes after which the change is rejected.
    """

    change: Hashable
    make: Callable[[], C | None]
    name: str = ""
    runs: int = 1


@dataclass(frozen=True, slots=True, eq=False)
class Attempt(Generic[F, C]):
    """One run of a candidate.

    Attributes:
        base: the failure from which the candidate was made.
        run: the number of earlier runs of the candidate.
    """

    proposal: Proposal[C]
    candidate: C
    base: F
    run: int


class Reducer(Generic[F, C]):
    """Tries the changes that ``propose`` lists for the smallest failure, in their order.

    After a candidate has failed, it asks for new proposals, and skips the rejected changes. When
    none is left, a new round tries these again, because a smaller failure may need less.

    :meth:`run` makes one trial at a time. :meth:`next` and :meth:`learn` allow several.

    Args:
        identity: gives equal candidates the same value, so that they share their runs.
        one_round: whether a rejected change stays rejected, because trials are expensive.

    Attributes:
        smallest: the failure that was accepted last.
    """

    def __init__(
        self,
        first: F,
        propose: Callable[[F], Iterable[Proposal[C]]],
        identity: Callable[[C], Hashable] = lambda candidate: candidate,
        *,
        one_round: bool = False,
    ) -> None:
        self.smallest = first
        self._propose = propose
        self._identity = identity
        self._one_round = one_round
        self._start_of_round = first
        self._rejected: set[Hashable] = set()
        self._runs: Counter[Hashable] = Counter()
        self._pending: set[Attempt[F, C]] = set()
        self._attempts = self._untried()

    def run(self, trial: Callable[[C], F | None]) -> F:
        """The smallest failure. ``trial`` returns the failure of a candidate, or None."""
        while attempt := self.next():
            self.learn(attempt, trial(attempt.candidate))
        return self.smallest

    async def run_async(self, trial: Callable[[C], Awaitable[F | None]]) -> F:
        """Like :meth:`run`, for a trial that is a coroutine."""
        while attempt := self.next():
            self.learn(attempt, await trial(attempt.candidate))
        return self.smallest

    def next(self) -> Attempt[F, C] | None:
        """Begins an attempt. None if there is none, at least until a pending one has ended."""
        attempt = next(self._attempts, None)
        if attempt is None and self._needs_new_round():
            self._start_of_round = self.smallest
            self._rejected.clear()
            self.ask_again()
            attempt = next(self._attempts, None)
        if attempt:
            self._pending.add(attempt)
        return attempt

    def learn(self, attempt: Attempt[F, C], failure: F | None) -> None:
        """Ends an attempt. Its ``failure`` becomes the smallest one, and None rejects it."""
        self._pending.remove(attempt)
        if failure is not None:
            self._rejected.discard(attempt.proposal.change)
            self._runs[self._identity(attempt.candidate)] = attempt.proposal.runs
            self.continue_from(failure)

    def continue_from(self, failure: F) -> None:
        """Takes a failure as the smallest one."""
        self.smallest = failure
        self.ask_again()

    def ask_again(self) -> None:
        """Drops the remaining proposals, because ``propose`` may now list better ones."""
        self._attempts = self._untried()

    def _needs_new_round(self) -> bool:
        has_shrunk = self.smallest is not self._start_of_round
        return has_shrunk and not self._pending and not self._one_round

    def _untried(self) -> Iterator[Attempt[F, C]]:
        """Yields the remaining runs of each proposal, and rejects its change after the last one."""
        base = self.smallest
        for proposal in self._propose(base):
            if proposal.change in self._rejected:
                continue
            candidate = proposal.make()
            if candidate is not None:
                identity = self._identity(candidate)
                for run in range(self._runs[identity], proposal.runs):
                    self._runs[identity] += 1
                    yield Attempt(proposal, candidate, base, run)
            self._rejected.add(proposal.change)
