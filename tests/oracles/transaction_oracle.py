"""Decides the isolation levels of a small history by trying every commit order.

It shares no code with the checker and builds no dependency graph. It executes the transactions.

- A transaction with an unknown outcome may commit at any time after its call, or never. Its reads
  are unknown, and it orders nothing after it, not even in its own process.
- A transaction that ends at the instant at which another one starts is concurrent with it, unless
  both belong to one process.
- ``init`` comes before all transactions. Without it, no key exists.
- The insert of a key is its first change. So a delete cannot come before it.

Read atomic, causal and prefix follow the axioms in Biswas and Enea, "On the Complexity of Checking
Transactional Consistency" (2019). Read atomic has no session order here.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, TypeAlias

from harness.core.operations import Operation, Outcome

State: TypeAlias = dict[Any, Any]
"""The list or the value of each key. A missing key and None both mean that there is none."""

SESSION = "strong-session-"
_PLAIN = ("serializable", "repeatable-read", "snapshot-isolation", "read-committed")
LEVELS = ("strict-serializable", *(prefix + name for name in _PLAIN for prefix in (SESSION, "")))
REGISTER_LEVELS = ("prefix", "causal", "read-atomic")
"""The levels that are defined only for reads and writes of registers with unique values."""

_NEXT_WEAKER = {
    "strict-serializable": (SESSION + "serializable",),
    SESSION + "serializable": (
        "serializable",
        SESSION + "repeatable-read",
        SESSION + "snapshot-isolation",
    ),
    "serializable": ("repeatable-read", "snapshot-isolation"),
    SESSION + "repeatable-read": ("repeatable-read", SESSION + "read-committed"),
    "repeatable-read": ("read-committed",),
    SESSION + "snapshot-isolation": ("snapshot-isolation", "prefix", SESSION + "read-committed"),
    "snapshot-isolation": ("read-atomic", "read-committed"),
    "prefix": ("causal",),
    "causal": ("read-atomic", SESSION + "read-committed"),
    "read-atomic": ("read-committed",),
    SESSION + "read-committed": ("read-committed",),
    "read-committed": (),
}


def implied_by(level: str) -> set[str]:
    """The level and all weaker ones."""
    return {level}.union(*map(implied_by, _NEXT_WEAKER[level]))


_IMPLIED = {level: implied_by(level) for level in _NEXT_WEAKER}


def matches(predicate: Any, value: Any) -> bool:
    """Whether a read by predicate returns a register with this value."""
    if value is None:
        return False
    match predicate:
        case ("=", wanted):
            return bool(value == wanted)
        case ("mod", modulus, rest):
            return bool(value % modulus == rest)
        case _:
            return True


def apply(state: State, kind: str, key: Any, value: Any) -> None:
    """Executes a step that changes a key."""
    state[key] = (*(state.get(key) or ()), value) if kind == "append" else value


def steps_of(operation: Operation) -> Any:
    """The steps of a transaction. Only a committed one has the answers of its reads."""
    committed = operation.outcome is Outcome.OK and operation.call.f == "txn"
    return operation.result if committed else operation.call.value


@dataclass(eq=False)
class _Transaction:
    operation: Operation
    bit: int
    session: int = 0
    """The bits of the transactions that its process committed before it."""
    returned: int = 0
    """The bits of the transactions that returned before its call."""

    @cached_property
    def changes(self) -> list[Any]:
        return [step for step in steps_of(self.operation) if step[0] not in ("r", "rp")]

    @cached_property
    def steps(self) -> Sequence[Any]:
        return steps_of(self.operation) if self.operation.outcome is Outcome.OK else self.changes

    @cached_property
    def written(self) -> State:
        """The last value that it writes to each key."""
        return {key: value for _, key, value in self.changes}

    def runs_on(self, state: State, *, phantoms: bool = False) -> bool:
        """Whether it gets its answers if it runs alone, starting with ``state``."""
        state = dict(state)
        for kind, key, value in self.steps:
            if kind == "r":
                if not _same(state.get(key), value):
                    return False
            elif kind == "rp":
                rows = {row for row in state.items() if matches(key, row[1])}
                if not (rows >= {*value} if phantoms else rows == {*value}):
                    return False
            elif kind == "insert" and key in state:
                return False
            else:
                apply(state, kind, key, value)
        return True


def _same(stored: Any, answer: Any) -> bool:
    return bool(stored == answer or (stored is None and answer == ()))


_Order: TypeAlias = list[_Transaction]
_Rule: TypeAlias = Callable[[_Transaction, _Order, list[State]], bool]
"""Whether a transaction can commit next. It gets the commits so far, and all states so far."""


def _serial(it: _Transaction, _: _Order, states: list[State]) -> bool:
    return it.runs_on(states[-1])


def _serial_with_phantoms(it: _Transaction, order: _Order, states: list[State]) -> bool:
    """Only the returned rows must be current. A missing row needs only some committed version."""
    return it.runs_on(states[-1], phantoms=True) and _committed(it, order, states)


def _snapshot(it: _Transaction, order: _Order, states: list[State], after: int = 0) -> bool:
    """Tries each start point, from the latest to the earliest one."""
    for start in range(len(order), 0, -1):
        if it.runs_on(states[start]):
            return True
        passed = order[start - 1]
        if passed.bit & after or not it.written.keys().isdisjoint(passed.written):
            return False  # The first committer wins.
    return it.runs_on(states[0])


def _session_snapshot(it: _Transaction, order: _Order, states: list[State]) -> bool:
    return _snapshot(it, order, states, it.session)


def _committed(it: _Transaction, _: _Order, states: list[State]) -> bool:
    """Each read chooses a committed version of each key. Changes apply to the latest version."""
    latest, changed = dict(states[-1]), set()

    def versions(key: Any) -> list[Any]:
        return [latest[key]] if key in changed else [state.get(key) for state in states]

    for kind, key, value in it.steps:
        if kind == "r":
            if not any(_same(version, value) for version in versions(key)):
                return False
        elif kind == "rp":
            rows = dict(value)
            for name in rows.keys() | latest.keys():
                seen = [found if matches(key, found) else None for found in versions(name)]
                if rows.get(name) not in seen:
                    return False
        elif kind == "insert" and key in latest:
            return False
        else:
            apply(latest, kind, key, value)
            changed.add(key)
    return True


def _sources(it: _Transaction, order: _Order) -> Iterator[tuple[Any, int | None]]:
    """The key of each read of another transaction's write, and the place of this writer.

    The place is -1 for the initial state, and None if no write explains the read.
    """
    own: State = {}
    for kind, key, value in it.steps:
        if kind == "w":
            own[key] = value
        elif key in own:
            if own[key] != value:
                yield key, None
        elif value is None:
            yield key, -1
        else:
            places = (at for at, other in enumerate(order) if other.written.get(key) == value)
            yield key, next(places, None)


def _read_from(it: _Transaction, order: _Order) -> set[int]:
    return {place for _, place in _sources(it, order) if place is not None and place >= 0}


def _direct_past(it: _Transaction, order: _Order) -> set[int]:
    return _read_from(it, order) | {at for at, other in enumerate(order) if other.bit & it.session}


def _causal_past(it: _Transaction, order: _Order) -> set[int]:
    past = _direct_past(it, order)
    for place in reversed(range(len(order))):
        if place in past:
            past |= _direct_past(order[place], order)
    return past


def _prefix(it: _Transaction, order: _Order) -> set[int]:
    return set(range(max(_direct_past(it, order), default=-1) + 1))


def _axiom(visible: Callable[[_Transaction, _Order], set[int]]) -> _Rule:
    """The rule that no visible transaction overwrites a value that is read."""

    def rule(it: _Transaction, order: _Order, _: list[State]) -> bool:
        seen = visible(it, order)
        return all(
            source is not None and not any(at > source and key in order[at].written for at in seen)
            for key, source in _sources(it, order)
        )

    return rule


_RULES: dict[str, _Rule] = {
    "strict-serializable": _serial,
    "serializable": _serial,
    "repeatable-read": _serial_with_phantoms,
    "snapshot-isolation": _snapshot,
    SESSION + "snapshot-isolation": _session_snapshot,
    "read-committed": _committed,
    "read-atomic": _axiom(_read_from),
    "causal": _axiom(_causal_past),
    "prefix": _axiom(_prefix),
}


class Oracle:
    """The levels of one history. Its operations are in the order of their calls."""

    def __init__(self, operations: Sequence[Operation]) -> None:
        self._initial: State = {}
        self._transactions: _Order = []
        self._required = 0
        for place, operation in enumerate(operations):
            if operation.call.f == "init":
                self._initial |= {key: value for _, key, value in steps_of(operation)}
            elif operation.outcome is not Outcome.FAIL:
                self._add(_Transaction(operation, 1 << place))

    def _add(self, it: _Transaction) -> None:
        for other in self._transactions:
            if (end := other.operation.end) is not None:
                it.session |= other.bit * (other.operation.process == it.operation.process)
                it.returned |= other.bit * (end < it.operation.start)
        self._required |= it.bit * (it.operation.outcome is Outcome.OK)
        self._transactions.append(it)

    def holds(self, level: str) -> bool:
        """Whether some commit order satisfies a level."""
        rule = _RULES.get(level) or _RULES[level.removeprefix(SESSION)]
        strict = level == "strict-serializable"
        sessions = strict or level.startswith(SESSION) or level in ("causal", "prefix")
        dead_ends = set()

        def search(done: int, order: _Order, states: list[State]) -> bool:
            if not self._required & ~done:
                return True
            if rule is _serial:  # Only the latest state matters for the rest of the order.
                situation = done, frozenset(states[-1].items())
                if situation in dead_ends:
                    return False
                dead_ends.add(situation)
            for it in self._transactions:
                waits = (it.session * sessions | it.returned * strict) & ~done
                if it.bit & done or waits or not rule(it, order, states):
                    continue
                state = dict(states[-1])
                for step in it.changes:
                    apply(state, *step)
                if search(done | it.bit, [*order, it], [*states, state]):
                    return True
                if not it.changes:
                    return False  # It changes nothing, so a later place is no better.
            return False

        return search(0, [], [self._initial])

    def levels(self, names: Sequence[str]) -> dict[str, bool]:
        """Decides several levels. It skips those that follow from another level's result."""
        if not self.holds("read-committed"):
            return dict.fromkeys(names, False)
        holding = {"read-committed"}
        for name in names:
            if name not in holding and self.holds(name):
                holding |= _IMPLIED[name]
        return {name: name in holding for name in names}
