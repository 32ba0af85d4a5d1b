"""Compares the check of the weaker consistency levels with a search over all orders.

    python -m tests.oracles.fuzz_levels --count 30000 [--seed 1]

With ``--keys``, the histories have several keys. It prints the first history with a difference.
"""

from __future__ import annotations

import argparse
import random
import sys
from collections.abc import Hashable, Sequence
from dataclasses import replace
from functools import cache
from typing import cast

from harness.checker import check, parse_model
from harness.checker.levels.counterexample import counterexample
from harness.checker.levels.effort import Effort
from harness.checker.levels.parts import Part
from harness.checker.levels.precedences import ACROSS_KEYS
from harness.checker.levels.sessions import Sessions
from harness.checker.model import Kind, Model, State
from harness.checker.models.initial_states import own_work
from harness.checker.search.limits import Budget, LimitReached
from harness.core.operations import MISMATCH, Call, History, Operation, Outcome
from harness.core.protocols import Limits
from harness.core.values import Value
from harness.core.verdict import LEVELS, Verdict
from tests.oracles.fuzz_checker import (
    EXTRA,
    SUBJECTS,
    arbitrary,
    successors,
)

READS = frozenset({"read", "get", "snapshot"})
OVERWRITES = frozenset({"write", "put", "delete"})
WRITES = frozenset({"write", "put", "add", "append", "delete", "enqueue", "increment"})
"""Functions that only write. :data:`READS` has the functions that only read.

All other functions do both.
"""


def must_precede(level: str, one: Operation, other: Operation) -> bool:
    """Whether a level requires that ``one`` comes before ``other`` in the order."""
    if one.outcome is Outcome.INFO or one.end is None or one.end >= other.start:
        return False
    session = one.process == other.process
    read, reads = (_reads(it) for it in (one, other))
    wrote, writes = (_writes(it) for it in (one, other))
    both_write = wrote and writes
    return {
        "linearizable": True,
        "ordered-sequential": session or both_write,
        "sequential": session,
        "read-your-writes": session and (both_write or (wrote and reads)),
        "monotonic-reads": session and (both_write or (read and reads)),
        "writes-follow-reads": session and (both_write or (read and writes)),
        "monotonic-writes": session and both_write,
    }[level]


def _reads(operation: Operation) -> bool:
    match operation.call.f, operation.call.value:
        case "txn", _ if operation.outcome is Outcome.INFO:
            return False  # the client never got the results of its reads
        case "txn", (*steps,):
            return any(isinstance(step, tuple) and step[0] == "r" for step in steps)
        case f, _:
            return f not in WRITES


def _writes(operation: Operation) -> bool:
    match operation.call.f, operation.call.value:
        case "cas", (expected, new) if expected == new:
            return False
        case "txn", (*steps,):
            return any(isinstance(step, tuple) and step[0] == "w" for step in steps)
        case "dequeue", _ if operation.outcome is Outcome.OK and operation.result is None:
            return False  # the queue was empty
        case f, _:
            return f not in READS and operation.outcome is not Outcome.FAIL


def has_order(operations: Sequence[Operation], model: Model, level: str) -> bool:
    """Whether the operations of all keys have a legal order that satisfies the level.

    Tries every order that :func:`must_precede` allows, and in which nothing sees the future.
    """
    actions = [(it, action) for it in operations if (action := model.action(it)) is not None]
    before = [
        {place for place, (it, _) in enumerate(actions) if must_precede(level, it, operation)}
        for operation, _ in actions
    ]
    needed = {place for place, (it, _) in enumerate(actions) if it.outcome is not Outcome.INFO}
    keys = [model.partition(it.call) for it, _ in actions]
    if any(_needs_the_future(it, operations, model) for it in operations):
        return False

    @cache
    def extend(
        objects: frozenset[tuple[Hashable, tuple[State, int]]], left: frozenset[int]
    ) -> bool:
        """``objects`` has each key's state, and the latest start of the changes that made it."""
        held = dict(objects)
        for place in (it for it in left if not before[it] & left) if needed & left else ():
            (operation, action), (state, origin) = actions[place], held[keys[place]]
            if _sees_all(operation, model) and operation.end is not None and operation.end < origin:
                continue
            for after in successors(model, state, action):
                since = origin if after == state else max(origin, operation.start)
                since = operation.start if operation.call.f in OVERWRITES else since
                if extend(frozenset({**held, keys[place]: (after, since)}.items()), left - {place}):
                    return True
        return not needed & left

    first = (model.init, -1)
    return extend(frozenset((key, first) for key in keys), frozenset(range(len(actions))))


def _sees_all(operation: Operation, model: Model) -> bool:
    """Whether the answer of an operation depends on the whole state."""
    action = model.action(operation)
    shape = action and model.shape(action)
    return shape is not None and shape.kind in (Kind.READ, Kind.READ_OTHER, Kind.CAS)


def _needs_the_future(read: Operation, operations: Sequence[Operation], model: Model) -> bool:
    """Whether a dequeue or a transaction returned what only later calls write."""
    if read.outcome is not Outcome.OK or read.end is None:
        return False
    early = [it for it in operations if it.start <= read.end and it.outcome is not Outcome.FAIL]
    early = [it for it in early if model.partition(it.call) == model.partition(read.call)]
    if read.call.f == "dequeue" and read.result is not None:
        return all(it.call.f != "enqueue" or it.call.value != read.result for it in early)
    if read.call.f == "txn":
        written = {step[1:] for it in early for step in _steps(it) if step[0] == "w"}
        seen = (step[1:] for step in _steps(read) if step[0] == "r" and step[2] is not None)
        return not written.issuperset(seen)
    return False


def _steps(transaction: Operation) -> Sequence[tuple[Value, ...]]:
    return cast("Sequence[tuple[Value, ...]]", transaction.result or transaction.call.value)


def random_results(rng: random.Random, size: int) -> list[Operation]:
    """Returns operations with random results.

    The checker must also judge histories that no correct object can produce.
    """
    operations: list[Operation] = []
    written: list[Value] = [None]
    clocks = [0] * rng.randrange(1, 4)
    processes = list(range(len(clocks)))
    once = rng.random() < 0.8
    for index in range(rng.randrange(1, size + 1)):
        thread = rng.randrange(len(clocks))
        start = clocks[thread] + rng.randrange(4)
        end = clocks[thread] = start + rng.randrange(5)
        new = index + 10 if once else rng.randrange(3)
        seen = rng.choice([*written, new, 99] if rng.random() < 0.1 else [*written, *written[-2:]])
        outcome = rng.choices([Outcome.OK, Outcome.FAIL, Outcome.INFO], [8, 1, 1])[0]
        f = rng.choices(["read", "write", "cas"], [5, 3, 2])[0]
        value: Value = {"read": None, "write": new}.get(f, (seen, new))
        if f != "read":
            written.append(new)
        result = seen if f == "read" and outcome is Outcome.OK else None
        error = rng.choice([MISMATCH, "refused"]) if outcome is Outcome.FAIL else None
        ended = None if outcome is Outcome.INFO else end
        call = Call(f, None, value)
        operations.append(
            Operation(index, processes[thread], call, outcome, start, ended, result, error)
        )
        if outcome is Outcome.INFO and rng.random() < 0.7:
            processes[thread] += len(clocks)
    return sorted(operations, key=lambda it: (it.start, it.index))


def random_case(seed: str, size: int) -> tuple[Sequence[Operation], Model, Sequence[State]]:
    """A small history, its model, and every possible initial state."""
    rng = random.Random(seed)
    if rng.random() < 0.75:
        operations: Sequence[Operation] = random_results(rng, size)
        name = "cas-register"
        if rng.random() < 0.3:
            model = parse_model(f"{name}:initial=any")
            assert model.initial_states is not None
            return operations, model, [None, *(it.init for it in model.initial_states(operations))]
        model = parse_model(name)
    else:
        subject = rng.choice([*SUBJECTS.values(), *EXTRA])
        operations, model = arbitrary(rng, subject, size).operations, parse_model(subject.model)
    return operations, model, [model.init]


def disagreement(
    operations: Sequence[Operation], model: Model, initial_states: Sequence[State]
) -> str | None:
    """Returns the first level with a wrong verdict or a wrong counterexample, or None."""
    is_own = own_work(operations, model)
    for level in LEVELS:
        possible = [
            state
            for state in initial_states
            if has_order(operations, replace(model, init=state), level)
        ]
        # An initial state that the operations may have written themselves proves nothing.
        doubtful = bool(possible) and all(it != model.init and is_own(it) for it in possible)
        expected = None if doubtful else bool(possible)
        if wrong := _mistake(operations, model, level, expected):
            return f"{level}: {wrong}"
    return None


def _mistake(
    operations: Sequence[Operation], model: Model, level: str, expected: bool | None
) -> str | None:
    whole = Part(operations, model, Sessions())
    try:
        suspects = whole.violation(level, Effort(Budget(Limits())))
    except LimitReached:
        return None if expected is None else f"satisfied should be {expected}, not undecided"
    if (suspects is None) is not expected:
        return f"satisfied should be {expected}, not {suspects is None}"
    shown = level == tuple(LEVELS)[len(operations) % len(LEVELS)]  # one of them is enough
    shown = shown and suspects is not None and not suspects.future
    if shown and suspects is not None and model.initial_states is None and model.restrict is None:
        part = counterexample(None, whole, level, Limits(), suspects, len(operations)).operations
        if has_order([it for it in operations if it.index in part], model, level):
            return f"the counterexample {part} has an order"
    return None


def lagging_store(
    rng: random.Random,
    size: int,
    *,
    clients: int = 3,
    keys: int = 2,
    values: int | None = None,
    functions: Sequence[str] = ("read", "read", "write", "cas"),
    lag: int = 4,
    lost: float = 0.0,
    together: bool = True,
) -> list[Operation]:
    """A history of registers, or of sets if ``functions`` has ``add``, whose reads may be old.

    A read may lack the last ``lag`` changes, but never what its client has seen or done. Without
    ``together``, this holds only for each key. So each key is ordered sequential, and with
    ``together`` the whole history is. Values are unique, unless ``values`` limits their number.
    """
    log: list[dict[int, Value]] = [{}]
    known: dict[tuple[int, int], int] = {}
    operations: list[Operation] = []
    running: dict[int, tuple[Operation, bool]] = {}
    processes, now = [*range(clients)], 0

    def execute(asked: Operation) -> Operation:
        call, key = asked.call, cast("int", asked.call.key)
        scope = asked.process, 0 if together else key
        if call.f == "read":
            known[scope] = max(known.get(scope, 0), len(log) - 1 - rng.randrange(lag + 1))
            return replace(asked, result=log[known[scope]].get(key, () if is_set else None))
        held, new = log[-1].get(key), call.value
        if call.f == "cas":
            expected, new = cast("tuple[Value, Value]", call.value)
            if held != expected:
                known[scope] = len(log) - 1
                return replace(asked, outcome=Outcome.FAIL, error=MISMATCH)
        log.append({**log[-1], key: (*cast("tuple[Value]", held or ()), new) if is_set else new})
        known[scope] = len(log) - 1
        return asked

    is_set = "add" in functions
    while running or len(operations) < size:
        client, now = rng.randrange(clients), now + 1
        if client in running:
            operation, done = running.pop(client)
            if rng.random() < lost / 2:
                unanswered = replace(operation, outcome=Outcome.INFO, result=None, error=None)
                operations[operation.index] = unanswered
                processes[client] += clients
            elif done:
                operations[operation.index] = replace(operation, end=now)
            else:
                running[client] = execute(operation), True
        elif len(operations) < size:
            f, key, index = rng.choice(functions), rng.randrange(keys), len(operations)
            new = rng.randrange(values) if values else index
            value = {"read": None, "cas": (rng.choice(log[-lag:]).get(key), new)}.get(f, new)
            call = Call(f, key, value)
            operations.append(Operation(index, processes[client], call, Outcome.OK, now, None))
            running[client] = operations[-1], False
    return operations


def case_with_keys(seed: str, size: int) -> tuple[Sequence[Operation], Model]:
    """A small history in which each key satisfies all weaker levels, and its model."""
    rng = random.Random(seed)
    name, functions = rng.choice(
        [
            ("register", ("read", "write")),
            ("register:initial=any", ("read", "write")),
            ("cas-register", ("read", "read", "write", "cas")),
            ("cas-register", ("read", "write", "cas", "cas")),
            ("set", ("read", "add")),
        ]
    )
    operations = lagging_store(
        rng,
        size,
        clients=rng.choice([2, 2, 3, 4]),
        keys=rng.choice([2, 2, 3]),
        values=rng.choice([None, None, None, 2]),
        functions=functions,
        lag=rng.choice([3, 30, 30]),
        lost=rng.choice([0, 0.1]),
        together=False,
    )
    return operations, parse_model(name)


def disagreement_across_keys(operations: Sequence[Operation], model: Model) -> str | None:
    """Like :func:`disagreement`, for the levels that require one order for all keys."""
    for level in ACROSS_KEYS:
        holds = has_order(operations, model, level)
        found = check(History(operations), model, promise=level)
        assert found.strength is None or found.strength.levels[level] in (
            found.verdict,
            Verdict.UNKNOWN,
        )
        if found.verdict is Verdict.UNKNOWN and model.initial_states and not holds:
            continue
        if found.verdict is not (Verdict.VALID if holds else Verdict.INVALID):
            return f"{level}: satisfied should be {holds}, but {found.reason}"
        part = [it for it in operations if not holds and it.index in found.anomalies[0].operations]
        if not holds and has_order(part, model, level):
            return f"{level}: the counterexample {found.anomalies[0].operations} has an order"
    return None


def main(arguments: Sequence[str] | None = None) -> int:
    """Runs the comparison. The exit code is 1 if there is a difference."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int, default=30_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--size", type=int, default=7)
    parser.add_argument("--keys", action="store_true")
    options = parser.parse_args(arguments)
    for number in range(options.count):
        seed = f"{options.seed}/{number}"
        if options.keys:
            operations, model = case_with_keys(seed, options.size)
            wrong = disagreement_across_keys(operations, model)
        else:
            operations, model, initial_states = random_case(seed, options.size)
            wrong = disagreement(operations, model, initial_states)
        if wrong:
            print(f"seed {seed}, {model.name}: {wrong}", *operations, sep="\n  ")
            return 1
    print(f"{options.count} histories: no difference")
    return 0


if __name__ == "__main__":
    sys.exit(main())
