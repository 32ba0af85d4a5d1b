"""Decides ``read-after-write`` by trying, for each read, all orders of the writes."""

from __future__ import annotations

from itertools import combinations, permutations

from harness.core.operations import Outcome

RESULTS = {
    "register": lambda values: values[-1] if values else None,
    "set": lambda values: tuple(sorted({*values})),
    "counter": sum,
}


def precedes(one, other):
    return one.outcome is Outcome.OK and one.end < other.start


def possible_results(kind, changes, read):
    """What the read returns after each sequence of changes that respects real time."""
    made = [change for change in changes if change.outcome is not Outcome.FAIL]
    found = set()
    for length in range(len(made) + 1):
        for order in permutations(made, length):
            is_complete = all(change in order for change in made if precedes(change, read))
            pairs = combinations((*order, read), 2)
            if is_complete and not any(precedes(later, earlier) for earlier, later in pairs):
                found.add(RESULTS[kind]([change.call.value for change in order]))
    return found
