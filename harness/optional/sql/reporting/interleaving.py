"""Orders the statements of a proof's transactions, so that a database can give the same answers.

The answers of the reads demand that some statements come before others. Not all demands can always
be met, so they are tried in the order of their importance. A demand that contradicts those before
it is dropped.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import combinations, pairwise, permutations, product
from typing import NamedTuple, TypeAlias

from harness.core.isolation import (
    READ_COMMITTED,
    READ_UNCOMMITTED,
    REPEATABLE_READ,
    SNAPSHOT_ISOLATION,
)
from harness.core.operations import Operation, Outcome
from harness.core.transactions import (
    APPEND,
    DELETE,
    INIT,
    INSERT,
    READ,
    SELECT,
    ShownTransaction,
)
from harness.core.values import Value
from harness.core.verdict import Anomaly
from harness.reports.isolation import BEGIN, END, is_read, places

WITHOUT_SNAPSHOT = (READ_UNCOMMITTED, READ_COMMITTED)
"""The levels at which each read of a transaction may see newer data."""


class Event(NamedTuple):
    """A statement: the index of its transaction, and the place of its step, or BEGIN or END."""

    of: int
    place: int

    @property
    def begin(self) -> Event:
        """The first statement of the same transaction."""
        return Event(self.of, BEGIN)

    @property
    def end(self) -> Event:
        """The COMMIT or ROLLBACK of the same transaction."""
        return Event(self.of, END)


Pair: TypeAlias = tuple[Event, Event]


@dataclass(frozen=True, slots=True)
class Interleaving:
    """An order of all statements.

    Attributes:
        snapshots: the transactions that must take their snapshot before their first read.
        exact: whether a single server with the current data gives the answers of the run at some
            level. If not, transactions that did not overlap in the run keep their order.
    """

    events: tuple[Event, ...]
    snapshots: frozenset[int]
    exact: bool


def interleave(
    anomaly: Anomaly,
    operations: Mapping[int, Operation],
    level: str,
    *,
    as_timed: bool = False,
    as_sent: Sequence[Event] = (),
) -> Interleaving:
    """Orders the statements of the transactions of an anomaly.

    Args:
        anomaly: a violation with transactions.
        operations: the operations of these transactions by index, as far as they are known.
        level: the isolation level at which the transactions begin.
        as_timed: whether transactions that did not overlap in the run must keep their order.
        as_sent: statements in the order of the run. They keep it as far as the answers allow.
    """
    facts = _Facts(anomaly, operations, as_sent)
    timed = [*facts.sessions, *facts.real_time]
    kept = timed if as_timed else facts.sessions
    # If the level forbids the answers, the database behaved as at another level.
    for given, actual in (
        (kept, level),
        (kept, READ_COMMITTED),
        (kept, REPEATABLE_READ),
        (timed, READ_UNCOMMITTED),
    ):
        order = facts.order(given, actual)
        exact = all(order.has(*pair) for pair in facts.necessary(actual))
        if exact:
            break
    else:
        order = facts.order(timed, level)
    events = order.events([Event(it.index, END) for it in anomaly.transactions])
    if not exact or actual in WITHOUT_SNAPSHOT:
        return Interleaving(events, frozenset(), exact)
    return Interleaving(events, _early_snapshots(facts, order, events), exact)


def _early_snapshots(facts: _Facts, order: _Order, events: Sequence[Event]) -> frozenset[int]:
    """The transactions that must miss a write which ends between their BEGIN and first read."""
    at = events.index
    unseen = [*facts.missed, *((read, other) for read, _, other in facts.unclear)]
    early = set()
    for read, write in unseen:
        if order.has(read.begin, write.end):
            first_read = min(at(event) for event in facts.reads if event.of == read.of)
            if at(write.end) < first_read:
                early.add(read.of)
    return frozenset(early)


def asked_of(predicate: Value) -> Value:
    """The value that a read by predicate asks for."""
    return predicate[-1] if isinstance(predicate, tuple) and predicate else None


def rows_of(answer: Value) -> dict[Value, Value]:
    """The answer to a read by predicate, as a mapping from keys to values."""
    pairs = answer if isinstance(answer, tuple) else ()
    return {it[0]: it[1] for it in pairs if isinstance(it, tuple) and len(it) == 2}


def _miss(read: Event, write: Event, level: str) -> Pair:
    """What keeps a read from seeing a write."""
    if level in WITHOUT_SNAPSHOT:
        return read, write if level == READ_UNCOMMITTED else write.end
    return read.begin, write.end


class _Order:
    """A partial order of statements."""

    def __init__(self, transactions: Sequence[ShownTransaction]) -> None:
        """At first, only the statements within each transaction are ordered."""
        self._before: dict[Event, list[Event]] = {}
        """Statement → its direct predecessors, beginning with the one in its own transaction."""
        self._all_before: dict[Event, set[Event]] = {}
        """Statement → its direct and indirect predecessors."""
        for transaction in transactions:
            step_places = range(len(transaction.steps))
            own = [Event(transaction.index, place) for place in (BEGIN, *step_places, END)]
            self._before |= {own[0]: [], **{then: [first] for first, then in pairwise(own)}}
            self._all_before |= {event: {*own[:place]} for place, event in enumerate(own)}

    def has(self, first: Event, then: Event) -> bool:
        """Whether ``first`` must come before ``then``."""
        return first in self._all_before[then]

    def demand(self, pairs: Iterable[Pair]) -> None:
        """Adds each pair that contradicts none before it. No statement can precede itself."""
        for first, then in pairs:
            if first != then and not self.has(first, then) and not self.has(then, first):
                self._before[then].append(first)
                earlier = {first, *self._all_before[first]}
                for event, before in self._all_before.items():
                    if event == then or then in before:
                        before |= earlier

    def choose(self, choices: Sequence[tuple[Pair, Pair]]) -> None:
        """Adds one of the two pairs of each choice, unless the order already has one.

        A choice comes first if the order contradicts one of its pairs, because it is then forced.
        """

        def is_open(choice: tuple[Pair, Pair]) -> bool:
            return not any(self.has(first, then) for first, then in choice)

        def is_forced(choice: tuple[Pair, Pair]) -> bool:
            return any(self.has(then, first) for first, then in choice)

        while choices := [choice for choice in choices if is_open(choice)]:
            choice = next(filter(is_forced, choices), choices[0])
            possible = [(first, then) for first, then in choice if not self.has(then, first)]
            self.demand(possible[:1])
            choices.remove(choice)

    def events(self, last: Sequence[Event]) -> tuple[Event, ...]:
        """Some statements and all that must come before them, in an order that is allowed.

        Each statement comes as late as possible. So few transactions are open at a time.
        """
        found: dict[Event, None] = {}
        stack = [*reversed(last)]
        while stack:
            before = self._before[stack[-1]]
            # BEGIN comes directly before the first step, if possible.
            before = before[1:] + before[:1] if stack[-1].place == 0 else before
            missing = next((it for it in before if it not in found), None)
            if missing is None:
                found[stack.pop()] = None
            else:
                stack.append(missing)
        return tuple(found)


class _Facts:
    """What the answers and times of some transactions show about the order of their statements.

    Attributes:
        saw, missed: pairs of a read and a write of another transaction.
        unclear: a read, the write whose value it returned, and another write of the register.
        versions: two writes of one key, in the order in which they took effect.
        sessions, real_time: the end of a transaction, and the beginning of a later one.
    """

    def __init__(
        self, anomaly: Anomaly, operations: Mapping[int, Operation], as_sent: Sequence[Event]
    ) -> None:
        self._as_sent = as_sent
        self.transactions = {it.index: it for it in anomaly.transactions}
        self.steps = {
            Event(it.index, place): step
            for it in anomaly.transactions
            for place, step in enumerate(it.steps)
        }
        self.reads = [event for event, step in self.steps.items() if is_read(step)]
        self.writes: dict[Value, list[Event]] = {}
        for event, step in self.steps.items():
            if not is_read(step):
                self.writes.setdefault(step[1], []).append(event)
        self.saw: list[Pair] = []
        self.missed: list[Pair] = []
        self.unclear: list[tuple[Event, Event, Event]] = []
        self.versions: list[Pair] = []
        self.sessions: list[Pair] = []
        self.real_time: list[Pair] = []
        self._observed = {(it.before, it.after, it.key) for it in anomaly.cycle if it.kind == "wr"}
        for writes in self.writes.values():
            inserts = [it for it in writes if self.steps[it][0] == INSERT][:1]
            self.versions += product(inserts, (it for it in writes if it not in inserts))
        for read in self.reads:
            if self.transactions[read.of].outcome is Outcome.OK:
                self._learn_from(read)
        for edge in anomaly.cycle:
            first, then = map(Event, (edge.before, edge.after), places(edge, anomaly.transactions))
            if (first.place, then.place) == (END, BEGIN):
                self.sessions.append((first, then))
            elif edge.kind == "ww":
                self.versions.append((first, then))
            elif edge.kind == "rw" and self.steps.get(first, (SELECT,))[0] == READ:
                self.missed.append((first, then))
        for one, other in permutations(operations.values(), 2):
            pair = Event(one.index, END), Event(other.index, BEGIN)
            if one.call.f == INIT or (one.process == other.process and one.index < other.index):
                self.sessions.append(pair)
            elif one.end is not None and one.end < other.start:
                self.real_time.append(pair)

    def _learn_from(self, read: Event) -> None:
        """Notes which writes a read has seen and missed, and what it shows about their order."""
        f, key, answer = self.steps[read]
        if f == SELECT:
            wanted = asked_of(key)
            for row, writes in self.writes.items():
                visible = {it: wanted if self._value(it) == wanted else None for it in writes}
                self._of_register(read, rows_of(answer).get(row), visible)
        elif any(self.steps[it][0] == APPEND for it in self.writes.get(key, ())):
            writers = {self.steps[it][2]: it for it in self.writes[key]}
            elements = answer if isinstance(answer, tuple) else ()
            seen = [writers[it] for it in elements if it in writers]
            rest = [it for it in self.writes[key] if it not in seen]
            self.saw += [(read, it) for it in seen if it.of != read.of]
            self.missed += [(read, it) for it in rest if it.of != read.of]
            self.versions += [*pairwise(seen), *product(seen[-1:], rest)]
        else:
            values = {it: self._value(it) for it in self.writes.get(key, ())}
            self._of_register(read, answer, values)

    def _of_register(self, read: Event, answer: Value, values: Mapping[Event, Value]) -> None:
        """Notes which write of a register a read has seen, and which ones it has missed.

        ``values`` has the answer that the read would give after each write of the register.
        """
        sources = [write for write, value in values.items() if value == answer]
        others = [write for write in values if write.of != read.of and write not in sources]
        if answer is None and not others:
            return  # No write of another transaction would change the answer.
        reads_own_write = any(write.of == read.of and write < read for write in sources)
        if reads_own_write:
            return
        if answer is None:  # Only the cycle shows whether the row is gone, or was not there yet.
            sources = [
                it for it in sources if (it.of, read.of, self.steps[it][1]) in self._observed
            ]
            if not sources:
                self.missed += [(read, write) for write in others]
        if sources and sources[0].of != read.of:
            source = sources[0]
            self.saw.append((read, source))
            self.missed += [(read, it) for it in others if it.of == source.of and it > source]
            self.unclear += [(read, source, it) for it in others if it.of != source.of]

    def _value(self, write: Event) -> Value:
        f, _, value = self.steps[write]
        return None if f == DELETE else value

    def order(self, given: Sequence[Pair], level: str) -> _Order:
        """An order that keeps the ``given`` pairs, and meets as many other demands as possible."""
        clean = [it for it in self.saw if not self._is_dirty(*it)]
        rivals = [it for own in self.writes.values() for it in combinations(own, 2)]
        rivals = [(one, other) for one, other in rivals if one.of != other.of]
        locks = [((one.end, other), (other.end, one)) for one, other in rivals]
        # With snapshots, the second one of two concurrent writers may be aborted.
        apart = [((one.end, other.begin), (other.end, one.begin)) for one, other in rivals]

        order = _Order([*self.transactions.values()])
        order.demand([*given, *self.necessary(level), *combinations(self._as_sent, 2)])
        order.choose([*self._hiding(level), *(apart if level == SNAPSHOT_ISOLATION else locks)])
        order.choose(locks)
        # The rest makes the script show the anomaly at other levels, too.
        order.demand((write.end, read) for read, write in clean)
        order.choose(apart)
        for other in (READ_COMMITTED, READ_UNCOMMITTED):
            order.demand(_miss(read, write, other) for read, write in self.missed)
            order.choose(self._hiding(other))
            order.demand((write.end, read.begin) for read, write in clean)
        order.demand(self.real_time)
        return order

    def _hiding(self, level: str) -> list[tuple[Pair, Pair]]:
        """Two ways to hide each unclear write: it precedes the seen one, or the read misses it."""
        return [
            ((other.end, seen), _miss(read, other, level)) for read, seen, other in self.unclear
        ]

    def necessary(self, level: str) -> Iterator[Pair]:
        """The pairs that make a single server at this level give the answers."""
        yield from ((write, read) for read, write in self.saw)
        yield from self.versions
        # A write waits for the lock of an earlier write, and a script must not wait.
        yield from ((first.end, then) for first, then in self.versions if first.of != then.of)
        for read, write in self.saw:
            if self._is_dirty(read, write):
                yield read, write.end
            elif level != READ_UNCOMMITTED:
                # In MySQL, a row is current after the transaction has written it.
                _, key, _ = self.steps[write]
                has_written = any(it.of == read.of and it < read for it in self.writes[key])
                is_current = level == READ_COMMITTED or (level == REPEATABLE_READ and has_written)
                yield write.end, read if is_current else read.begin
        for read, write in self.missed:
            saw_same_writer = any(it == read and seen.of == write.of for it, seen in self.saw)
            if saw_same_writer:
                yield _miss(read, write, READ_UNCOMMITTED)
            elif self.transactions[write.of].outcome is not Outcome.FAIL:
                yield _miss(read, write, level)

    def _is_dirty(self, read: Event, write: Event) -> bool:
        """Whether a read saw a write that was aborted, or not the last one of its transaction."""
        key = self.steps[write][1]
        later = any(it.of == write.of and (read, it) in self.missed for it in self.writes[key])
        return later or self.transactions[write.of].outcome is Outcome.FAIL
