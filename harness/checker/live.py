"""Checks linearizability while a history is being recorded, and has a verdict at any time.

The verdict is the same as that of :func:`harness.checker.check` on the history so far. If there is
a violation, both checks find it in the same key. If the key has several stale reads, the other
check names the one with the oldest answer. See also
:class:`~harness.histories.text_numbers.EqualNumbers`. A call without a completion counts as an
unanswered operation. A violation is final, because linearizability is prefix-closed (Herlihy & Wing
1990): if no legal order exists for a prefix of a history, none exists for the whole history.

Most of the time no search is necessary. The check knows the state of each key after a legal order
of all earlier operations. It appends new operations to this order when they return, so the order
respects real time. If the object allows them, the longer order is legal too. Only if the object
refuses one of them, the whole history of the key is searched.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import dataclass

from harness.checker.model import Choice, Model, Refused, State, replayed
from harness.checker.models.registry import parse_model
from harness.checker.objects import judge
from harness.checker.search.limits import Budget, LimitReached
from harness.core.errors import UsageError
from harness.core.operations import Event, Invoke, Operation, Outcome, operation
from harness.core.protocols import Limits
from harness.core.verdict import Verdict
from harness.histories.text_numbers import EqualNumbers

MAX_VISITED = 20_000
"""The search of a key stops after this many steps, plus one for each operation.

With this limit, two searches of the same history stop at the same place. With a time limit, they
may not.
"""

MAX_LIMIT_LENGTH = 200
"""The maximum length of the text that says why a search was given up, in characters.

The text may quote the history, so it could be very long.
"""


@dataclass(frozen=True, slots=True)
class LiveVerdict:
    """The verdict on the history so far.

    Attributes:
        verdict: INVALID is final, VALID may still change. UNKNOWN means that the search of at least
            one key was given up.
        checked: the number of operations that have completed and were checked.
        at_ns: the time of the last event that was checked.
        violation: the index of the operation that cannot be linearized. If there are several, it is
            the one that returned first. None if there is no violation.
        limit: why the search of a key was given up. None if no search was given up.
    """

    verdict: Verdict
    checked: int = 0
    at_ns: int = 0
    violation: int | None = None
    limit: str | None = None


class LiveCheck:
    """Checks a history event by event. It is deterministic unless it reaches ``limits``.

    Args:
        model: the sequential object, or its model string.
        limits: time and memory for one search. If the search of a key needs more, this key is not
            checked any more during the run. The check after the run then decides.

    Raises:
        UsageError: the model is unknown.
    """

    def __init__(self, model: Model | str, limits: Limits | None = None) -> None:
        self._model = parse_model(model) if isinstance(model, str) else model
        self._limits = limits or Limits()
        self._open: dict[int, Invoke] = {}
        self._keys: dict[Hashable, dict[int, Operation]] = {}
        """Key → its operations by index, in order of call."""
        self._returned: dict[Hashable, list[Operation]] = {}
        """Key → operations that returned since the last check, in order of return."""
        self._states: dict[Hashable, State | Refused | Choice] = {}
        """Key → its state after a legal order of all checked operations, where one such state is
        known."""
        self._culprits: dict[Hashable, Operation] = {}
        self._given_up: dict[Hashable, str] = {}
        self._numbers = EqualNumbers()
        self._completed = 0
        self._now = 0

    def feed(self, event: Event) -> None:
        """Adds the next event. Events must be in order of time.

        Raises:
            ValueError: the event completes a call that was not fed.
        """
        self._now = event.at_ns
        if isinstance(event, Invoke):
            self._open[event.index] = event
            self._numbers.add_call(event.call)
            self._add(operation(event, None))
        elif event.of in self._open:
            self._completed += 1
            completed = self._numbers.converted(operation(self._open.pop(event.of), event))
            returned = self._returned.setdefault(self._add(completed), [])
            if completed.outcome is not Outcome.INFO:
                returned.append(completed)
        else:
            raise ValueError(f"event {event.index} completes {event.of}, which is no open call")

    def _add(self, item: Operation) -> Hashable:
        key = self._model.partition(item.call)
        self._keys.setdefault(key, {})[item.index] = item
        return key

    def check(self, *, final: bool = False) -> LiveVerdict:
        """Checks all events so far. ``final`` means that no more events follow.

        Without ``final``, an operation that returned at the time of the last event is not yet
        reported as a violation. Another call may still start at the same time, and would be
        concurrent with it.
        """
        changed, self._returned = self._returned, {}
        for key, returned in changed.items():
            if key in self._given_up:
                continue
            try:
                culprit = self._culprit(key, returned)
            except (LimitReached, UsageError) as error:
                self._given_up[key] = str(error)[:MAX_LIMIT_LENGTH]
                continue
            if culprit is not None and (final or (culprit.end or 0) < self._now):
                self._culprits[key] = culprit
            elif culprit is not None:
                self._returned[key] = []  # checks the key again next time
        found = self._culprits.values()
        first = min(found, key=lambda it: (it.end or 0, it.index), default=None)
        limit = next(iter(self._given_up.values()), None)
        if first is not None:
            return LiveVerdict(Verdict.INVALID, self._completed, self._now, first.index, limit)
        verdict = Verdict.VALID if limit is None else Verdict.UNKNOWN
        return LiveVerdict(verdict, self._completed, self._now, limit=limit)

    def _culprit(self, key: Hashable, returned: Sequence[Operation]) -> Operation | None:
        """The operation that cannot be linearized. None if the operations have a legal order.

        If there are several, it is the one that returned first.
        """
        operations = self._keys[key]
        budget = Budget(self._limits)
        budget.last_step = MAX_VISITED + len(operations)
        budget.check()
        state = self._states[key] = self._replay(self._states.get(key, self._model.init), returned)
        if not isinstance(state, (Refused, Choice)):
            return None
        found = judge(key, tuple(operations.values()), self._model, budget)
        if found.limit is not None:
            raise LimitReached(found.limit)
        if found.witness is None:
            return found.culprit
        order = [operations[index] for index in found.witness]
        # Operations that took effect but have not returned yet would be replayed again when they
        # do.
        if not any(item.index in self._open for item in order):
            self._states[key] = self._replay(self._model.init, order)
        return None

    def _replay(
        self, state: State | Refused | Choice, operations: Sequence[Operation]
    ) -> State | Refused | Choice:
        """The state after these operations in this order.

        :class:`Refused` if the object does not allow one of them, or a :class:`Choice` if several
        states are possible.
        """
        try:
            return replayed(self._model, state, operations)
        except (ValueError, TypeError):
            return Refused("unreadable")  # the search reports the cause
