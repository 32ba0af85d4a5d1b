"""Long histories for the tests of excerpts and columns."""

from __future__ import annotations

from dataclasses import replace
from random import Random

from harness.core.operations import FIRST_FINAL, Call, History, Operation, Outcome


def long_history(rng, length=600):
    """A register with one wrong read, or with wrong reads at the end, which may be final reads."""
    values, cas = rng.choice([4, 10**9]), rng.choice([0, 0.2])
    lost, ends_wrong = rng.choice([0, 0, 0.01]), rng.random() < 0.4
    wrong_at = -1 if ends_wrong else rng.randrange(length)
    operations, held, free = [], [None], [0] * rng.choice([2, 5])
    for number in range(length):
        client = min(range(len(free)), key=free.__getitem__)
        now = 100 * number + 50  # when the operation takes effect
        start = max(free[client] + 1, now - rng.randrange(300))
        end = free[client] = min(now + rng.randrange(300), now + 100 * len(free) - 102)
        outcome, result, error, new = Outcome.OK, None, None, rng.randrange(values)
        if number == wrong_at:
            call, result = Call("read"), rng.choice([*held[-9:], rng.choice(held), None, -1])
        elif rng.random() < 0.5:
            call, result = Call("read"), held[-1]
        elif rng.random() < cas:
            old = rng.choice(held[-2:])
            call = Call("cas", None, (old, new))
            outcome, error = (outcome, None) if old == held[-1] else (Outcome.FAIL, "mismatch")
        else:
            call = Call("write", None, new)
        if call.f != "read" and outcome is Outcome.OK:
            outcome = Outcome.INFO if rng.random() < lost else outcome
            held += [new] if outcome is Outcome.OK or rng.random() < 0.5 else []
        until = None if outcome is Outcome.INFO else end
        operations.append(Operation(number, client, call, outcome, start, until, result, error))
    first, old = rng.choice([0, FIRST_FINAL]), rng.choice(held[-4:])
    for number in range(length, length + 3 * ends_wrong):
        start = 100 * number + 1000
        last = Operation(number, first, Call("read"), Outcome.OK, start, start + 10, old)
        operations.append(replace(last, node="n1" if first else None))
    return History(sorted(operations, key=lambda it: it.start))


def too_many_orders(count: int = 400) -> list[Operation]:
    """Returns a history with too many possible orders for a search.

    It has many unanswered compare-and-sets, which use only a few different values. There is no
    legal order: 99 is read, overwritten and read again, but only one operation can have written it.
    """

    def op(index, f, value, start, end, result=None):
        outcome = Outcome.INFO if end is None else Outcome.OK
        return Operation(index, index, Call(f, None, value), outcome, start, end, result)

    rng = Random(5)
    unanswered = [
        op(number, "cas", (rng.randrange(12), rng.randrange(12)), number, None)
        for number in range(count - 1)
    ]
    once = op(count - 1, "cas", (3, 99), count - 1, None)
    calls = [("write", 0, None), ("read", None, 99)] * 2
    again = [
        op(count + place, f, value, count + 2 * place, count + 2 * place + 1, result)
        for place, (f, value, result) in enumerate(calls)
    ]
    return [*unanswered, once, *again]
