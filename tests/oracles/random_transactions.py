"""Makes small random histories of transactions, from simulated databases and from garbage."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import count
from random import Random
from typing import Any

from harness.core.operations import Call, History, Operation, Outcome
from tests.oracles.transaction_oracle import State, apply, matches

MODELS = {
    "lists": "list-append",
    "blind writes": "rw-register",
    "read before write": "rw-register",
    "predicates": "closed-predicate",
}
"""The kinds of histories, each with its model."""
SOURCES = (
    *("serial", "snapshot", "prefix", "causal", "atomic", "committed", "uncommitted"),
    *("version orders", "garbage"),
)
"""Where the answers of reads come from. All but the last two are simulated databases."""
_READS = ("r", "rp")
_PREDICATES = (("true",), ("=", 0), ("=", 1), ("=", 1), ("=", 2), ("mod", 2, 0))


@dataclass(eq=False)
class _Draft:
    steps: list[Any]
    commits: bool = True
    outcome: Outcome = Outcome.OK

    def changes(self) -> list[Any]:
        return [step for step in self.steps if step[0] not in _READS]


def random_history(seed: str, size: int = 6) -> tuple[str, History]:
    """A kind of :data:`MODELS`, and a history of this kind with up to ``size`` transactions."""
    rng = Random(seed)
    kind, source = rng.choice([*MODELS]), rng.choice(SOURCES)
    keys = range(rng.choice((1, 2, 2, 2, 3, 3)))
    number = rng.randint(1, size) if rng.random() < 0.3 else rng.randint(min(3, size), size)
    initial: State = {}
    if kind == "predicates":
        initial = {key: rng.randrange(3) for key in keys if rng.random() < 0.6}
        drafts = _predicate_drafts(rng, keys, number, initial)
    else:
        values = count(1)
        drafts = [_Draft(_item_steps(rng, kind, keys, values)) for _ in range(number)]
        for place in range(max(2, number - rng.choice((0, 0, 1, 2))), number):
            drafts[place] = _Draft([("r", key, None) for key in keys])
    for draft in drafts if rng.random() < 0.5 else ():
        draft.outcome = rng.choices([*Outcome], (4, 1, 2))[0]
        unknown = draft.outcome is Outcome.INFO
        draft.commits = rng.random() < 0.7 if unknown else draft.outcome is Outcome.OK
    if source in ("version orders", "garbage"):
        _invent(rng, drafts, initial, wild=source == "garbage")
    else:
        _simulate(rng, drafts, initial, source)
    while rng.random() < 0.15:
        _mutate(rng, drafts)
    return kind, _scheduled(rng, drafts, initial)


def _item_steps(rng: Random, kind: str, keys: range, values: Iterator[int]) -> list[Any]:
    change = "append" if kind == "lists" else "w"
    reading = rng.choice((0.3, 0.5, 0.5, 1))
    steps: list[Any] = []
    if rng.random() < 0.25:  # This is the shape of a write skew.
        steps = [("r", key, None) for key in keys if rng.random() < 0.8]
        reading = 0
    for _ in range(1 if steps else rng.choice((1, 2, 2, 3, 4))):
        key = rng.choice(keys)
        if rng.random() < reading:
            steps.append(("r", key, None))
            continue
        if kind == "read before write" and all(step[1] != key for step in steps):
            steps.append(("r", key, None))
        steps.append((change, key, next(values)))
    return steps


def _predicate_drafts(rng: Random, keys: range, number: int, initial: State) -> list[_Draft]:
    """Each key is created at the start or by an insert, and then changes at most once."""
    drafts = [_Draft([]) for _ in range(number)]
    for key in keys:
        first, second = sorted(rng.choices(range(number), k=2))
        value = initial.get(key, rng.randrange(3))
        if key not in initial:
            drafts[first].steps.append(("insert", key, value))
        if rng.random() < (0.9 if key in initial else 0.4):
            other = (value + rng.randint(1, 2)) % 3
            change = ("w", key, other) if rng.random() < 0.7 else ("delete", key, None)
            drafts[rng.choice((first, second)) if key in initial else second].steps.append(change)
    for draft in drafts:
        for _ in range(rng.randint(not draft.steps, 2)):
            by_key = rng.random() < 0.3
            read = ("r", rng.choice(keys)) if by_key else ("rp", rng.choice(_PREDICATES))
            place = rng.choice((0, rng.randint(0, len(draft.steps))))
            draft.steps.insert(place, (*read, None))
    return drafts


def _state(initial: State, changes: Sequence[Any]) -> State:
    state = dict(initial)
    for step in changes:
        apply(state, *step)
    return state


def _answered(step: Any, state: State) -> Any:
    kind, asked, _ = step
    if kind == "r":
        return kind, asked, state.get(asked)
    return kind, asked, tuple(sorted(row for row in state.items() if matches(asked, row[1])))


def _simulate(rng: Random, drafts: list[_Draft], initial: State, source: str) -> None:
    """Commits the transactions in their order. ``source`` decides which earlier ones each sees."""
    log: list[_Draft] = []
    past: dict[_Draft, list[_Draft]] = {}
    for draft in drafts:
        written = {step[1] for step in draft.changes()}
        conflicts = [at for at, it in enumerate(log, 1) if written & {s[1] for s in it.changes()}]
        earliest = {"serial": len(log), "snapshot": max(conflicts, default=0)}.get(source, 0)
        seen = log[: rng.choice((earliest, rng.randint(earliest, len(log))))]
        if source in ("causal", "atomic"):
            seen = [it for it in log if rng.random() < 0.5]
        if source == "causal":
            seen = [it for it in log if it in seen or any(it in past[other] for other in seen)]
        past[draft] = seen
        own: list[Any] = []
        for place, step in enumerate(draft.steps):
            if step[0] not in _READS:
                own.append(step)
                continue
            if source in ("committed", "uncommitted"):
                changed = any(step[1] == it[1] for it in own)
                seen = log if changed else log[: rng.randint(0, len(log))]
            changes = [change for it in seen for change in it.changes()]
            if source == "uncommitted" and (other := rng.choice(drafts)) not in (draft, *seen):
                changes += other.changes()[: rng.randint(0, 2)]
            draft.steps[place] = _answered(step, _state(initial, changes + own))
        if draft.commits:
            log.append(draft)


def _invent(rng: Random, drafts: list[_Draft], initial: State, *, wild: bool) -> None:
    """Gives each key its own order of writers, and each read a random beginning of this order.

    If ``wild``, the order also has aborted writes, and may be shuffled within a transaction.
    """
    orders = {}
    for key in sorted({step[1] for it in drafts for step in it.changes()}):
        writers = rng.sample(drafts, len(drafts))
        parts = [[s for s in it.changes() if s[1] == key] for it in writers if wild or it.commits]
        if wild:
            parts = [[step] for part in parts for step in part]
            if rng.random() < 0.4:
                rng.shuffle(parts)
        orders[key] = [part for part in parts if part]
    for draft in drafts:
        own: list[Any] = []
        seen: list[Any] = []
        for place, step in enumerate(draft.steps):
            if step[0] not in _READS:
                own.append(step)
                continue
            if not seen or rng.random() < 0.3:
                seen = []
                for parts in orders.values():
                    mine = [at for at, it in enumerate(parts) if it[0] in draft.steps and not wild]
                    last = mine[0] if mine else len(parts)
                    for part in parts[: rng.choice((last, rng.randint(0, last)))]:
                        seen += part
            changes = seen + [it for it in own if it not in seen]
            draft.steps[place] = _answered(step, _state(initial, changes))


def _mutate(rng: Random, drafts: list[_Draft]) -> None:
    """Changes one outcome, or the place or the answer of one read."""
    draft = rng.choice(drafts)
    places = [at for at, step in enumerate(draft.steps) if step[0] in _READS]
    if not places or rng.random() < 0.2:
        draft.outcome = rng.choice([*Outcome])
        return
    place = rng.choice(places)
    kind, key, answer = draft.steps[place]
    changes = [step for it in drafts for step in it.changes()]
    values = [step[2] for step in changes if step[1] == key] * 3 + [99]
    if rng.random() < 0.2:
        draft.steps.insert(rng.randrange(len(draft.steps)), draft.steps.pop(place))
        return
    if kind == "rp":
        rows = dict(answer) | {rng.randrange(3): rng.choice((None, None, 0, 1, 2))}
        answer = tuple(sorted(row for row in rows.items() if row[1] is not None))
    elif any(step[0] == "append" for step in changes):
        elements = [*(answer or ())]
        at = rng.randint(0, len(elements))
        elements[at : at + rng.randint(0, 1)] = rng.choice(([], [rng.choice(values)]))
        answer = tuple(rng.sample(elements, len(elements)) if rng.random() < 0.2 else elements)
    elif changes:
        answer = rng.choice([None, *values])
    draft.steps[place] = kind, key, answer


def _scheduled(rng: Random, drafts: list[_Draft], initial: State) -> History:
    """Adds processes and times. The times often fit the order of the transactions."""
    if rng.random() < 0.4:
        drafts = rng.sample(drafts, len(drafts))
    width, reuse = rng.choice((1, 3, 8)), rng.choice((0, 0.5, 0.9))
    intervals = [
        (10 + 2 * place - rng.randint(0, width), 10 + 2 * place + rng.randint(1, width), draft)
        for place, draft in enumerate(drafts)
    ]
    operations = []
    if initial:
        rows = tuple(("w", key, value) for key, value in initial.items())
        operations.append(Operation(0, 0, Call("init", None, rows), Outcome.OK, 0, 1, rows))
    busy_until: dict[int, int] = {}
    for start, end, draft in sorted(intervals, key=lambda it: it[0]):
        free = [process for process, until in busy_until.items() if until <= start]
        process = rng.choice(free) if free and rng.random() < reuse else len(busy_until)
        busy_until[process] = end
        asked = tuple((*step[:2], None) if step[0] in _READS else step for step in draft.steps)
        call, outcome = Call("txn", None, asked), draft.outcome
        result = tuple(draft.steps) if outcome is Outcome.OK else None
        until = None if outcome is Outcome.INFO else end
        operations.append(Operation(len(operations), process, call, outcome, start, until, result))
    return History(tuple(operations))
