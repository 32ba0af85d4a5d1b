"""Compares the check of the weaker consistency levels with a search over all orders.

    python -m tests.oracles.fuzz_levels --count 30000 [--seed 1]

It prints the first history with a difference.
"""

from __future__ import annotations

import argparse
import random
import sys
from collections.abc import Sequence
from dataclasses import replace

from harness.checker import parse_model
from harness.checker.levels.counterexample import counterexample
from harness.checker.levels.decide import violation
from harness.checker.model import Model, State
from harness.checker.models.initial_states import own_work
from harness.checker.search.limits import Budget, LimitReached
from harness.core.operations import MISMATCH, Call, Operation, Outcome
from harness.core.protocols import Limits
from harness.core.values import Value
from harness.core.verdict import LEVELS
from tests.oracles.fuzz_checker import (
    EXTRA,
    SUBJECTS,
    UNIQUE,
    arbitrary,
    random_history,
    successors,
)

READS = frozenset({"read", "get", "snapshot"})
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
    """Whether the operations have a legal order that satisfies the level.

    Tries every order that :func:`must_precede` allows.
    """
    actions = [(it, action) for it in operations if (action := model.action(it)) is not None]
    before = [
        {place for place, (it, _) in enumerate(actions) if must_precede(level, it, operation)}
        for operation, _ in actions
    ]
    needed = {place for place, (it, _) in enumerate(actions) if it.outcome is not Outcome.INFO}

    def extend(state: State, left: frozenset[int]) -> bool:
        return not needed & left or any(
            extend(after, left - {place})
            for place in left
            if not before[place] & left
            for after in successors(model, state, actions[place][1])
        )

    return extend(model.init, frozenset(range(len(actions))))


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
    try:
        suspects = violation(operations, model, level, Budget(Limits()))
    except LimitReached:
        return None if expected is None else f"satisfied should be {expected}, not undecided"
    if (suspects is None) is not expected:
        return f"satisfied should be {expected}, not {suspects is None}"
    shown = level == tuple(LEVELS)[len(operations) % len(LEVELS)]  # one of them is enough
    if shown and suspects is not None and model.initial_states is None and model.restrict is None:
        part = counterexample(None, operations, model, level, Limits(), suspects).operations
        if has_order([it for it in operations if it.index in part], model, level):
            return f"the counterexample {part} has an order"
    return None


def medium_case(seed: str) -> tuple[Sequence[Operation], Model]:
    """A history that is too long for trying all orders, and its model."""
    rng = random.Random(seed)
    if rng.random() < 0.2:
        return random_results(rng, 16), parse_model("cas-register")
    subjects = [*SUBJECTS.values(), *UNIQUE.values()]
    registers = [it for it in subjects if it.model.startswith(("register", "cas-register"))]
    subject = rng.choice(registers if rng.random() < 0.8 else subjects)
    history = random_history(
        rng,
        subject,
        operations=rng.randrange(10, 60 if subject in registers else 12),
        clients=rng.randrange(2, 6),
        lost=rng.choice([0.0, 0.1]),
        lies=rng.choice([0.03, 0.1]),
    )
    return history.operations, parse_model(subject.model)


def main(arguments: Sequence[str] | None = None) -> int:
    """Runs the comparison. The exit code is 1 if there is a difference."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int, default=30_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--size", type=int, default=7)
    options = parser.parse_args(arguments)
    for number in range(options.count):
        seed = f"{options.seed}/{number}"
        operations, model, initial_states = random_case(seed, options.size)
        wrong = disagreement(operations, model, initial_states)
        if wrong:
            print(f"seed {seed}, {model.name}: {wrong}", *operations, sep="\n  ")
            return 1
    print(f"{options.count} histories, {len(LEVELS)} levels each: no difference")
    return 0


if __name__ == "__main__":
    sys.exit(main())
