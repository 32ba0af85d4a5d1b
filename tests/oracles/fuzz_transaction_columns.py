"""Compares the columns of random transactions with their Python objects.

    python -m tests.oracles.fuzz_transaction_columns --count 100000 [--seed 1]

The replay on columns must accept the same orders as a replay of the objects. Every tenth history is
also written to a file, which may be unusual or damaged. Both readers must read the same from it,
and give the same verdict.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections import Counter
from dataclasses import replace
from pathlib import Path
from random import Random

from harness.checker.transactions.analysis import analyse
from harness.checker.transactions.levels import MAIN, levels_for
from harness.checker.transactions.replay import replays
from harness.checker.transactions.steps import steps_of, with_steps
from harness.checker.transactions.table import transactions_of
from harness.columns.arrays import numbers
from harness.core.errors import UsageError
from harness.core.isolation import PREFIX, READ_UNCOMMITTED
from harness.core.operations import FIRST_FINAL, History, Outcome
from harness.core.transactions import INIT, LIST_APPEND
from tests.oracles import transaction_replay
from tests.oracles.fuzz_reader import ERRORS, ODD, Raw, compare, keyword, random_file
from tests.oracles.random_transactions import random_history

STRONG_SI = "strong-snapshot-isolation"


def varied_history(seed):
    """A random history of lists or registers. It may have final reads, and a repeated call."""
    rng, kind = Random(seed), "predicates"
    while kind == "predicates":
        kind, history = random_history(f"{rng.random()}", rng.choice((4, 6, 6, 12, 30)))
    operations = [*history.operations]
    if rng.random() < 0.1:
        place, other = rng.randrange(len(operations)), rng.choice(operations)
        if other.outcome is not Outcome.OK or rng.random() < 0.2:
            steps = steps_of(operations[place]) + steps_of(other)
            operations[place] = with_steps(operations[place], steps)
    for place, it in enumerate(operations) if kind == "lists" and rng.random() < 0.3 else ():
        empty = [(name, key, () if value is None else value) for name, key, value in steps_of(it)]
        operations[place] = with_steps(it, empty)
    for place in range(len(operations))[-2:] if rng.random() < 0.3 else ():
        operations[place] = replace(operations[place], process=FIRST_FINAL + place)
    return History(tuple(operations))


def replayed_analysis(history):
    """The analysis, unless a value was written twice. Its orders must replay as objects."""
    try:
        found = analyse(history)
    except UsageError as error:
        assert "written twice" in str(error)
        return None
    lists = found.model == LIST_APPEND
    for name, order in found.orders.items():
        operations = history.operations
        if lists and MAIN[name].base == READ_UNCOMMITTED:
            operations = [*transaction_replay.only_acknowledged(operations)]
        assert transaction_replay.replays(operations, MAIN[name], order, lists=lists), name
    return found


def compare_replays(seed):
    """Whether a random order replays at each level. Raises AssertionError if the objects differ."""
    rng, (_, history) = Random(seed), random_history(seed, 4)
    operations, table = history.operations, transactions_of(history.operations)
    chances = {Outcome.OK: 0.98, Outcome.INFO: 0.5, Outcome.FAIL: 0.05}
    calls = (it for it in operations if it.call.f != INIT)
    chosen = [it.index for it in calls if rng.random() < chances[it.outcome]]
    verdicts = []
    levels = levels_for(PREFIX, sessions_only=False) | levels_for(STRONG_SI, sessions_only=False)
    for name, level in levels.items():
        blur = rng.choice((1, 2, 9))
        order = sorted(chosen * (1 + level.snapshots), key=lambda it: it + blur * rng.random())
        wanted = transaction_replay.replays(operations, level, order, lists=table.lists is not None)
        assert replays(table, level, numbers(order)) == wanted, f"{name}: {order}"
        verdicts.append(wanted)
    return verdicts


def events_of(history, rng):
    """The events of a history. Some have unusual values and fields."""
    odd = rng.choice((0, 0, 0.03))
    keys = rng.choice([[0, 1, 2], [0, 1, 2], [*map(keyword, "xyz")], ["a", 2**40, -1], ["1", 1, 2]])
    scale = rng.choice((1, 1, 11, 111, -1, 2**33))
    names = rng.choice([*[{}] * 9, {"r": "read", "w": "write"}])
    f, empty = rng.choice(["txn"] * 9 + ["transaction"]), rng.choice([None, []])
    omitted = rng.choice((0, 0, 0, 0, 0.2, 1))
    blanks = rng.choice((0, 0, 0.2, 1))

    def plain(value):
        if rng.random() < odd:
            return rng.choice([*ODD, None, [], 1, "a", Raw("1.0", "1.0")])
        if isinstance(value, tuple):
            elements = [*map(plain, value)]
            if rng.random() < blanks and all(type(it) is int for it in elements):
                text = f"[ {' , '.join(map(str, elements))} ]"
                return Raw(text, text)
            return elements
        return None if value is None else value * scale

    def value(steps, *, answered):
        lists = answered and any(it[0] == "append" for it in steps)
        return [
            [keyword(names.get(name, name)), keys[key], empty if lists and not it else plain(it)]
            for name, key, it in steps
            if rng.random() >= odd / 3
        ]

    events = []
    for at, it in enumerate(history.operations):
        process = it.process % FIRST_FINAL if it.end is not None else 100 + at
        call = {"process": process, "type": keyword("invoke"), "f": keyword(f)}
        events.append((it.start, 1, call | {"value": value(it.call.value, answered=False)}))
        end = call | {"type": keyword(it.outcome.value)}
        if it.outcome is Outcome.OK:
            end["value"] = value(steps_of(it), answered=True)
        else:
            end |= rng.choice([{}, {"value": events[-1][2]["value"]}, {"value": "timeout"}])
            end["error"] = rng.choice(ERRORS)
        events += [(it.end or it.start + 1, 0, end)] * (it.end is not None or rng.random() < 0.8)
    events.sort(key=lambda it: it[:2])
    for _, _, event in events:
        if rng.random() < omitted:
            del event["f"]
    timed, indexed = rng.random() < 0.7, rng.random() < 0.5
    return [
        event | ({"time": time} if timed else {}) | ({"index": at} if indexed else {})
        for at, (time, _, event) in enumerate(events)
    ]


def compare_files(history, seed, path):
    """Whether its file is a history. Raises AssertionError if objects differ."""
    rng = Random(seed)
    path.write_bytes(random_file(rng, events_of(history, rng)))
    return compare(path)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--count", type=int, default=10_000)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    names: Counter[str] = Counter()
    analysed = read = 0
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "history"
        for number in range(options.count):
            history = varied_history(seed := f"{options.seed} {number}")
            path.write_bytes(b"")
            try:
                found = replayed_analysis(history)
                compare_replays(seed)
                read += number % 10 == 0 and compare_files(history, seed, path)
            except AssertionError as error:
                text = path.read_bytes().decode(errors="replace")
                print(seed, *history.operations, text, error, sep="\n")
                return 1
            analysed += found is not None
            names.update({it.name for it in found.violations} if found else ())
    print(f"No difference. Analysed {analysed:,} histories, and read {read:,} files as columns.")
    print(", ".join(f"{name}: {count:,}" for name, count in names.most_common()))
    return 0


if __name__ == "__main__":
    sys.exit(main())
