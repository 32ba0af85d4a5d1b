"""Compares the monitors of queues, sets and lists with an exhaustive search, on every prefix.

    python -m tests.oracles.fuzz_monitors --count 200000 [--seed 1]

The operations have long intervals, so that many are open at the end of a prefix.
"""

from __future__ import annotations

import argparse
import random
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from harness.checker import parse_model
from harness.checker.model import Model, State
from harness.checker.search.problem import to_problem
from harness.core.operations import Call, Operation, Outcome
from harness.core.values import Value
from tests.oracles.fuzz_checker import successors

Step = tuple[str, Value, Value]
"""A function, its argument and its result."""


def _queue_step(rng: random.Random, held: list[Value], number: int, *, in_order: bool) -> Step:
    if rng.random() < (0.35 if held else 0.55):
        held.append(number)
        return "enqueue", number, None
    place = 0 if in_order or not held else rng.randrange(len(held))
    result = held.pop(place) if held else None
    wrong = rng.choice([None, number - 2, number + 3])
    return "dequeue", None, wrong if rng.random() < 0.1 else result


def _growing_step(rng: random.Random, held: list[Value], number: int, *, adds: str) -> Step:
    if rng.random() < 0.55:
        held.append(rng.choice([number, number, 1]) if adds == "add" else number)
        return adds, held[-1], None
    result = [it for it in held if rng.random() < 0.97]
    if rng.random() < 0.1:
        result.append(rng.randrange(number + 2))
    if rng.random() < (0.5 if adds == "add" else 0.05):
        rng.shuffle(result)
    return "read", None, tuple(result) or None


STEPS: Mapping[str, Callable[[random.Random, list[Value], int], Step]] = {
    "fifo-queue": lambda *args: _queue_step(*args, in_order=True),
    "unordered-queue": lambda *args: _queue_step(*args, in_order=False),
    "unordered-queue:initial=[1,3,3]": lambda *args: _queue_step(*args, in_order=False),
    "set": lambda *args: _growing_step(*args, adds="add"),
    "set:initial=[1,2]": lambda *args: _growing_step(*args, adds="add"),
    "kv-append": lambda *args: _growing_step(*args, adds="append"),
    "kv-append:initial=[1,2]": lambda *args: _growing_step(*args, adds="append"),
}


def trial(name: str, seed: int) -> list[Operation]:
    """The operations of an object that is mostly correct, in order of call."""
    rng = random.Random(seed)
    initial = parse_model(name).init
    assert isinstance(initial, tuple | frozenset)
    held, found = list[Value](initial), []
    lost, delay = rng.choice([0, 0.15, 0.3]), rng.choice([0.5, 1.5, 3])
    for number in range(rng.randrange(3, 13)):
        f, value, result = STEPS[name](rng, held, number)
        start = round(100 * (number + 50 - rng.expovariate(1 / delay)))
        end = round(100 * (number + 50 + rng.expovariate(1 / delay)))
        if result is not None and rng.random() < 0.4:  # A late answer leaves more choice.
            start, end = start + rng.randrange(500), end + 1000
        operation = Operation(0, number, Call(f, None, value), Outcome.OK, start, end, result)
        if rng.random() < lost:
            operation = replace(operation, outcome=Outcome.INFO, end=None, result=None)
        found.append(operation)
    found.sort(key=lambda it: it.start)
    return [replace(it, index=index) for index, it in enumerate(found)]


def wrong_prefix(operations: Sequence[Operation], model: Model) -> str | None:
    """What is wrong with the monitor's answer for some prefix, or None.

    The search keeps each pair of a state and the operations that lead to it, and prunes nothing.
    """
    problem = to_problem(operations, model)
    assert model.monitor is not None
    decide = model.monitor(problem)
    if decide is None:
        return "the monitor declined"
    actions = [model.action(it) for it in problem.operations]

    def after(state: State, place: int) -> Sequence[State]:
        action = actions[place]
        assert action is not None
        return successors(model, state, action)

    calls, ends = problem.calls.tolist(), problem.ends.tolist()
    possible = {(model.init, frozenset[int]())}
    for last, event in enumerate(problem.events, 1):
        if not event & 1:
            continue
        called = {place for place, call in enumerate(calls) if call < last}
        todo = [it for it in possible if event >> 1 not in it[1]]
        while todo:
            state, done = todo.pop()
            new = {(it, done | {place}) for place in called - done for it in after(state, place)}
            todo += (it for it in new - possible if event >> 1 not in it[1])
            possible |= new
        possible = {it for it in possible if event >> 1 in it[1]}
        order = decide(last)
        if (order is not None) != bool(possible):
            return f"before {last}: an order exists: {bool(possible)}, but got {order}"
        if order is None:
            continue
        states, latest = {model.init}, -1
        for place in order:
            latest = max(latest, calls[place])
            states = {it for state in states for it in after(state, place) if latest < ends[place]}
        returned = {place for place, end in enumerate(ends) if end < last}
        if not states or len({*order}) < len(order) or not returned <= {*order} <= called:
            return f"before {last}: {order} is no legal order"
    return None


def main(arguments: Sequence[str] | None = None) -> int:
    """Runs the comparison. The exit code is 1 if there is a difference."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int, default=20_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--model", choices=STEPS, action="append")
    options = parser.parse_args(arguments)
    names = options.model or [*STEPS]
    for seed in range(options.seed, options.seed + options.count):
        name = names[seed % len(names)]
        if wrong := wrong_prefix(trial(name, seed), parse_model(name)):
            print(f"seed {seed}, {name}: {wrong}", *trial(name, seed), sep="\n    ")
            return 1
    print(f"{options.count} histories: no difference")
    return 0


if __name__ == "__main__":
    sys.exit(main())
