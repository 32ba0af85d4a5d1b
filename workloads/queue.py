"""Queues: every element is dequeued once, in order or in any order."""

from __future__ import annotations

import random
from collections import Counter, defaultdict
from collections.abc import Sequence

from harness.core.operations import Call, Completion, Outcome
from harness.core.protocols import WorkloadOptions
from harness.core.values import Value
from harness.workloads import TRACE_CHECKS
from harness.workloads.keys import Key, Keyed, spread


class Queue(Keyed):
    """Clients enqueue elements and dequeue them.

    At the end of the run, the queues are emptied, because only then it is certain whether an
    element was lost.

    An unanswered dequeue may have removed any element, and so hides the loss of one. Therefore each
    queue has a twin, which gets half of the elements and no dequeue before the end of the run. And
    after an unanswered dequeue, clients use a new queue.
    """

    name = "queue"
    model: str | None = "fifo-queue"
    checkers: tuple[str, ...] = ("queue", "linearizable", *TRACE_CHECKS)
    functions = frozenset({"enqueue", "dequeue"})
    has_payloads = True
    reader, writer = 0.5, 0.2

    def __init__(self, rng: random.Random, options: WorkloadOptions) -> None:
        super().__init__(rng, options)
        self._sizes: Counter[Value] = Counter()
        """Key → the most elements that the queue can have."""
        self._twins: defaultdict[str, str] = defaultdict(self._keys.new_name)

    def read(self, key: str) -> Call:
        return Call("dequeue", key)

    def change(self, key: Key) -> Call:
        element = key.fresh()
        return Call("enqueue", key.name if element % 2 else self._twins[key.name], element)

    def ended(self, call: Call, completion: Completion) -> None:
        """After a call, updates the number of elements that its queue can contain at most."""
        if call.f == "enqueue":
            self._sizes[call.key] += completion.outcome is not Outcome.FAIL
        elif completion.outcome is Outcome.INFO:
            self._keys.retire(call.key)
        elif completion.outcome is Outcome.OK and completion.value is not None:
            self._sizes[call.key] -= 1

    def final(self) -> Sequence[tuple[str | None, Call]]:
        """Empties each queue.

        There is one more dequeue than the queue can have elements, so that the last one finds it
        empty.
        """
        names = (*self._keys.older(), *self._keys.recent(), *self._twins.values())
        # If elements came out twice, the count is too low.
        counts = {name: max(self._sizes[name], 0) + 1 for name in names}
        dequeues = (self.read(name) for name in names for _ in range(counts[name]))
        return spread(self._nodes, dequeues)


class JobQueue(Queue):
    """Clients enqueue jobs and take them. The order of the jobs does not matter.

    The system may deliver a job again if its consumer did not confirm it. Until then, other
    consumers may find the queue empty. The workload needs no model, because no model allows this.
    """

    name = "job-queue"
    model = None
    checkers = ("queue", *TRACE_CHECKS)
