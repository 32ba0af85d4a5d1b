"""Gives every event of a run its index and its time, and publishes it.

These steps contain no ``await``, so no other task can run between them. Therefore events are
published in the order of their indexes, and an event never has an earlier time than the one before
it.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import count

from harness.core.events import (
    FaultChanged,
    LoadBegan,
    NodesSampled,
    Noted,
    OperationEnded,
    PhaseBegan,
    RunEvent,
    Subscriber,
)
from harness.core.faults import FaultRecord
from harness.core.operations import (
    Call,
    Complete,
    Completion,
    Invoke,
    Operation,
    Outcome,
    operation,
)
from harness.core.plan import Plan
from harness.core.protocols import NodeStatus
from harness.core.results.settings import Settings
from harness.core.util.clock import here


class Journal:
    """Records the events of a run and passes them to the subscribers.

    Times are in nanoseconds since the start of the load.

    Attributes:
        origin_ns: the start of the load on the monotonic clock.
        operations: all operations that have ended, in the order in which they ended.
        open: the calls that have not ended, by event index.
    """

    def __init__(self, *subscribers: Subscriber) -> None:
        self._subscribers = subscribers
        self._indexes = count()
        self._clock = here()
        self.origin_ns = self._clock.monotonic_ns()
        self.open: dict[int, Invoke] = {}
        self.operations: list[Operation] = []

    def subscribe(self, subscriber: Subscriber) -> None:
        """Adds a subscriber for the events from now on."""
        self._subscribers += (subscriber,)

    def begin_load(
        self,
        model: str | None = None,
        checkers: tuple[str, ...] = (),
        settings: Settings | None = None,
        plan: Plan | None = None,
        addresses: Mapping[str, str] | None = None,
    ) -> None:
        """Records that the load starts. Times count from this moment."""
        self.origin_ns = self._clock.monotonic_ns()
        self.publish(
            LoadBegan(self.origin_ns, model, checkers, settings, plan, {**(addresses or {})})
        )

    def now(self) -> int:
        """The current time, in nanoseconds since the start of the load.

        Before the load, it is the time since this object was created.
        """
        return self._clock.monotonic_ns() - self.origin_ns

    def since_origin(self, monotonic_ns: int | None) -> int:
        """Converts a time of the monotonic clock to nanoseconds since ``origin_ns``.

        None means the current time.
        """
        return (monotonic_ns or self._clock.monotonic_ns()) - self.origin_ns

    def invoke(self, process: int, node: str | None, call: Call) -> int:
        """Records that ``call`` is about to be sent; returns its event index."""
        event = Invoke(next(self._indexes), process, node, self.now(), call)
        self.publish(event)  # If this fails, the call is never sent, so it is not open.
        self.open[event.index] = event
        return event.index

    def complete(self, of: int, completion: Completion) -> None:
        """Records how the call with the event index ``of`` ended."""
        event = Complete(next(self._indexes), of, self.now(), completion)
        self.publish(event)
        ended = operation(self.open.pop(of), event)
        self.operations.append(ended)
        self.publish(OperationEnded(event.at_ns, ended))

    def abandon(self, why: str) -> None:
        """Records that the outcome of all open calls is unknown. ``why`` is the reason.

        This is necessary when clients no longer wait for the answers.
        """
        for index in tuple(self.open):
            self.complete(index, Completion(Outcome.INFO, error=why))

    def fault(self, record: FaultRecord) -> None:
        """Records that a fault began or ended."""
        self.publish(FaultChanged(self.now(), record))

    def sample(self, statuses: Mapping[str, NodeStatus]) -> None:
        """Records the status reports of nodes."""
        self.publish(NodesSampled(self.now(), tuple(statuses.values())))

    def phase(self, name: str) -> None:
        """Publishes that a phase began."""
        self.publish(PhaseBegan(self.now(), name))

    def note(self, words: str) -> None:
        """Publishes a message for the user."""
        self.publish(Noted(self.now(), words))

    def publish(self, event: RunEvent) -> None:
        """Passes an event to every subscriber."""
        for subscriber in self._subscribers:
            subscriber(event)
