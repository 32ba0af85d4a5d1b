"""Logs such as Kafka's: clients send records, and consumers poll them by their offsets."""

from __future__ import annotations

import random
from collections import defaultdict, deque
from collections.abc import Sequence
from itertools import count
from typing import Any

from harness.core.history import logs
from harness.core.history.logs import COMMIT, COMMITTED, CONSUME, POLL, SEND, TRANSACT
from harness.core.operations import Call, Completion, Outcome
from harness.core.protocols import WorkloadOptions
from harness.core.values import Value
from harness.workloads.keys import streams
from harness.workloads.log_ending import Ending

KEYS = ("k1", "k2", "k3", "k4")
GROUP = Call(CONSUME, KEYS[0])
"""The group stays at one log, because a new subscription can stop all members for seconds."""
WEIGHTS = {SEND: 40, POLL: 36, CONSUME: 10, TRANSACT: 8, COMMIT: 4, COMMITTED: 2}
ABORTED = 0.25
"""The share of the transactions that clients abort."""
SEEKS = 0.05
"""After this share of the polls that return records, the consumer goes to another place."""
RECENT = 64
"""It goes to where one of this number of last polls of some log began."""


class Log:
    """Clients send records to logs, and poll them by offset, as in Kafka.

    Each poll states where its consumer is. So it can be judged and repeated without earlier calls.
    """

    name = logs.LOG
    model: str | None = None
    checkers: tuple[str, ...] = (logs.LOG,)
    defines = logs.FUNCTIONS
    functions = logs.REQUIRED | logs.OPTIONAL
    optional = logs.OPTIONAL
    probe = logs.PROBE

    def __init__(self, rng: random.Random, options: WorkloadOptions) -> None:
        self._streams = streams(rng, options.concurrency)
        self._length = options.txn_length
        called = self.functions - options.lacking
        self._weights = {f: weight for f, weight in WEIGHTS.items() if f in called}
        self._values = count(1)
        self._polls = [Call(POLL, KEYS[it % len(KEYS)], 0) for it in range(options.concurrency)]
        """The next poll of each thread."""
        self._recent: defaultdict[Value, deque[int]] = defaultdict(lambda: deque(maxlen=RECENT))
        self.catch_up = Ending(options.nodes, KEYS)

    def next(self, thread: int) -> Call | None:
        """The next call of a thread. There always is one."""
        rng, poll = self._streams[thread], self._polls[thread]
        (f,) = rng.choices([*self._weights], [*self._weights.values()])
        if f == SEND:
            return Call(*self._send(rng))
        if f == TRANSACT:
            sends = tuple(self._send(rng) for _ in range(rng.randint(1, self._length)))
            return Call(f, sends[0][1], (*sends, logs.ABORT) if rng.random() < ABORTED else sends)
        if f == COMMIT and self._recent[poll.key]:
            return Call(f, poll.key, self._recent[poll.key][-1])
        if f == COMMITTED:
            return Call(f, poll.key)
        return GROUP if f == CONSUME else poll

    def _send(self, rng: random.Random) -> tuple[str, str, int]:
        return SEND, rng.choice(KEYS), next(self._values)

    def ended(self, call: Call, completion: Completion) -> None:
        """Moves the consumer that has polled. Drops a function that the client lacks."""
        if completion.error == logs.UNSUPPORTED and call.f in self.optional:
            self._weights.pop(call.f, None)
        records: Any = completion.value
        if call.f != POLL or completion.outcome is not Outcome.OK or not records:
            return
        self._recent[call.key].append(records[0][0])
        for thread in (thread for thread, it in enumerate(self._polls) if it is call):
            rng, key, offset = self._streams[thread], call.key, records[-1][0] + 1
            if rng.random() < SEEKS:
                key = rng.choice(KEYS)
                offset = rng.choice(self._recent[key] or [0])
            self._polls[thread] = Call(POLL, key, offset)

    def final(self) -> Sequence[tuple[str | None, Call]]:
        """Empty, because the last calls depend on answers. ``catch_up`` chooses them."""
        return ()
