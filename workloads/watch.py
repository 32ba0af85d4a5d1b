"""Watches: some clients write and delete a key, and the others follow its changes.

For ``watch-progress``, the client's ``request_progress(key)`` asks the server for a notice on the
open watch, and returns without waiting for it. When the notice arrives, ``watch`` must first return
the events that preceded the notice, and then return ``{"progress": N}`` in a separate call. A
notice does not advance ``after``, and the stream must stay open. The server is allowed to send no
notice.

On one node of etcd 3.4.23, this workload can find a notice that comes too early
(https://github.com/etcd-io/etcd/issues/15220), with ``--nemesis awkward-clients:stop-reading
--dataset large --rate 500 --time-limit 25``.

The server need not send an event when a client deletes a missing key.
"""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field

from harness.core.history.watches import LISTEN, REQUEST_PROGRESS, WATCH, compacted_of, events_of
from harness.core.operations import Call, Completion, Function, Outcome
from harness.core.protocols import WorkloadOptions
from harness.core.values import Value
from harness.workloads import TRACE_CHECKS
from harness.workloads.keys import RECENT, is_reader, spread, streams

LIFE = {WATCH: 50, LISTEN: 12}
"""After this number of calls of each watcher, the writers take a new key.

A listener can miss only the last change of a key, so it needs many keys.
"""
DELETES = 0.6
"""The share of the writes that are followed by a delete."""
VISITS = 0.05
"""How often a writer opens a short watch instead of changing the key."""
VISIT_CALLS = 3
LAST_CALLS = 2
"""How many calls a watcher makes on an old key at least, because changes may still be open."""
REWIND = 20
"""A short watch resumes after one of this number of last events."""
LAG = 10
"""A watcher that lacks more changes has fallen behind."""
FIRST_CHANGE, LAST_CHANGE = 9000, 14_000
"""Low values would look like revisions in a report. No key waits for a watcher beyond the last."""
PROGRESS_SHARE = 0.2


@dataclass(slots=True)
class _Key:
    """A key. Its changes have numbers, and a write has its number as value.

    Attributes:
        changes: the number of the last change.
        written: the number of the last write.
        acknowledged: the highest number of an acknowledged write.
        stored: value → ``changes`` when it was known to be stored. Later writes replace it.
        revisions: those of the events that watchers have received, ascending.
        compacted: the last revision that is known to be gone.
    """

    name: str
    changes: int = FIRST_CHANGE
    written: int = -1
    acknowledged: int = 0
    stored: dict[Value, int] = field(default_factory=dict)
    revisions: list[int] = field(default_factory=lambda: [0])
    compacted: int = 0

    def write(self) -> Call:
        self.written = self.changes = self.changes + 1
        return Call("write", self.name, self.changes)

    def delete(self) -> Call:
        self.changes += 1
        return Call("delete", self.name)


@dataclass(slots=True)
class _Cursor:
    """Where a thread is in a key. It has certainly not seen the writes after ``reached``."""

    key: _Key
    call: Call
    calls_left: int
    reached: int = 0

    @property
    def is_behind(self) -> bool:
        after = self.call.value
        lacks_event = isinstance(after, int) and after < self.key.revisions[-1]
        return lacks_event or self.reached < self.key.acknowledged


class Watch:
    """Clients write and delete keys, and watchers must receive every change once and in order.

    A client that has ``listen`` instead of ``watch`` is held only to the latest value.

    A watcher stays at an old key until it has the last change, so that a lost notification shows.
    Writers sometimes open short watches. These test resuming, and show what a node can deliver.
    """

    name = "watch"
    model: str | None = None
    checkers: tuple[str, ...] = ("watch", *TRACE_CHECKS)
    defines: tuple[Function, ...] = (WATCH, LISTEN)
    functions = frozenset({"write", "delete", WATCH.name, LISTEN.name})
    optional = frozenset({"delete"})
    probe = Call("write", "ready", 0)
    """A node may accept a watch long before it can serve."""
    strong_faults: tuple[str, ...] = ("snapshot",)
    """A compaction is harmless for reads, but removes what a watch resumes from."""
    has_payloads = True

    def __init__(self, rng: random.Random, options: WorkloadOptions) -> None:
        known = [it for it in self.defines if it.name in self.functions]
        self._follow = next((it for it in known if it.name not in options.lacking), known[0])
        self.functions = (self.optional - options.lacking) | {"write", self._follow.name}
        self._nodes = options.nodes
        self._fills_buffers = options.is_large and self._follow is WATCH
        self._streams = streams(rng, options.concurrency)
        self._keys: dict[Value, _Key] = {}
        self._key = self._new_key()
        threads = range(options.concurrency if options.concurrency > 1 else 0)
        self._watchers = [it for it in threads if is_reader(it, len(options.nodes))]
        self._cursors = {it: self._cursor(self._key, 0, LAST_CALLS) for it in self._watchers}
        self._calls = self._compacted = 0
        self._urgent: deque[_Cursor] = deque()

    def _new_key(self) -> _Key:
        name = f"k{len(self._keys) + 1}"
        return self._keys.setdefault(name, _Key(name))

    def _call(self, key: _Key, after: int) -> Call:
        return Call(self._follow.name, key.name, after if self._follow.argument else None)

    def _cursor(self, key: _Key, after: int, calls: int) -> _Cursor:
        return _Cursor(key, self._call(key, after), calls)

    def next(self, thread: int) -> Call | None:
        """The next call of a thread. There always is one."""
        return self._of_watcher(thread) if thread in self._watchers else self._of_writer(thread)

    def _of_watcher(self, thread: int) -> Call:
        self._calls += 1
        cursor = self._cursors[thread]
        cursor.calls_left -= cursor.key is not self._key
        if cursor.calls_left < 0 and not cursor.is_behind:
            cursor = self._cursors[thread] = self._cursor(self._key, 0, LAST_CALLS)
        return cursor.call

    def _of_writer(self, thread: int) -> Call:
        rng, key, cursor = self._streams[thread], self._key, self._cursors.get(thread)
        if not (cursor and cursor.calls_left) and (self._urgent or rng.random() < VISITS):
            cursor = self._urgent.popleft() if self._urgent else self._visit(rng)
            self._cursors[thread] = cursor
        if cursor and cursor.calls_left:
            cursor.calls_left -= 1
            return cursor.call
        if self._calls > LIFE[self._follow] * len(self._watchers) and not self._has_backlog():
            self._key, self._calls = self._new_key(), 0
        elif "delete" in self.functions and key.written == key.changes and rng.random() < DELETES:
            return key.delete()
        return key.write()

    def _has_backlog(self) -> bool:
        """Whether the writers keep their key, so that its events fill the buffers of a server."""
        key, cursors = self._key, map(self._cursors.__getitem__, self._watchers)
        lags = (key.acknowledged - cursor.reached for cursor in cursors if cursor.key is key)
        return self._fills_buffers and key.changes < LAST_CHANGE and max(lags, default=0) > LAG

    def _visit(self, rng: random.Random) -> _Cursor:
        """A short watch of a key that has a watcher, or of any key, which may be compacted."""
        watched = [self._cursors[it].key for it in self._watchers]
        key = rng.choice(watched if watched and rng.random() < 0.7 else [*self._keys.values()])
        return self._cursor(key, rng.choice(key.revisions[-REWIND:]), VISIT_CALLS)

    def ended(self, call: Call, completion: Completion) -> None:
        """Moves the thread that made the call behind what it has received."""
        key, answer = self._keys.get(call.key), completion.value
        if key is None or completion.outcome is not Outcome.OK or call.f == "delete":
            return
        if call.f == "write" and isinstance(call.value, int):
            key.stored.setdefault(call.value, key.changes)
            key.acknowledged = max(key.acknowledged, call.value)
        elif call.f == LISTEN.name:
            if answer and isinstance(answer, tuple):
                self._move(call, call, answer[-1])
        elif events := events_of(answer):
            key.revisions += [it for it, _ in events if it > key.revisions[-1]]
            self._move(call, self._call(key, events[-1][0]), events[-1][1])
        elif gone := compacted_of(answer):
            key.compacted = max(key.compacted, gone)
            self._move(call, self._call(key, gone), None)
            self._resume_at_edge(gone)

    def _move(self, call: Call, following: Call, value: Value) -> None:
        key = self._keys[call.key]
        reached = key.changes if value is None else key.stored.setdefault(value, key.changes)
        for cursor in self._cursors.values():
            if cursor.call is call:  # Other threads may have made equal calls.
                cursor.call, cursor.reached = following, max(cursor.reached, reached)

    def _resume_at_edge(self, gone: int) -> None:
        """After each compaction, asks for the oldest events that it should have kept."""
        if gone > self._compacted:
            self._compacted = gone
            kept = [it for it in self._keys.values() if it.revisions[-1] > gone]
            self._urgent += [self._cursor(it, gone, VISIT_CALLS) for it in kept[:1]]

    def final(self) -> Sequence[tuple[str | None, Call]]:
        """Writes each key again, and asks every node for its first and for its last events.

        Only a later event proves that an earlier one is missing.
        """
        keys = [*self._keys.values()]
        if self._follow is LISTEN:
            return spread(self._nodes, (), (self._call(it, 0) for it in keys[-RECENT:]))
        watches = (
            self._call(it, after)
            for it in keys
            for after in sorted({it.compacted, max(it.compacted, it.revisions[-1])}, reverse=True)
        )
        return spread(self._nodes, (it.write() for it in keys), watches)


class WatchLatest(Watch):
    """Clients write and delete keys. Listeners may skip values, but must get the latest one."""

    name = "watch-latest"
    functions = Watch.functions - {WATCH.name}
    strong_faults = ()
    has_payloads = False


class WatchProgress(Watch):
    """Watchers also ask for progress notices, which must not overtake an event."""

    name = "watch-progress"
    defines = (WATCH, REQUEST_PROGRESS)
    functions = Watch.functions - {LISTEN.name} | {REQUEST_PROGRESS.name}

    def __init__(self, rng: random.Random, options: WorkloadOptions) -> None:
        super().__init__(rng, options)
        self.functions |= {REQUEST_PROGRESS.name}
        self._fills_buffers = True

    def _of_watcher(self, thread: int) -> Call:
        if self._streams[thread].random() < PROGRESS_SHARE:
            return Call(REQUEST_PROGRESS.name, self._cursors[thread].key.name)
        return super()._of_watcher(thread)
