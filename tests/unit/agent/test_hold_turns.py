"""Which functions get the holds, in a model of a server with a false clock."""

from collections import Counter
from itertools import pairwise
from random import Random
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

from harness.agent.threads import holds
from harness.agent.threads.breakpoints import TRAP, Function

SHARED, OWN, GAP_NS = 100, 5, 1_000_000


class Text:
    """The functions from 100 on belong to the thread 99. Ten other threads share the rest."""

    first = 0
    program = SimpleNamespace(point=str, source=lambda _: "x.c")

    def __init__(self):
        self.wanted = bytearray([TRAP] * (SHARED + OWN))

    def set(self, function, *, on=True):
        self.wanted[function.at] = TRAP if on else 0


def test_functions_take_equal_turns_and_a_held_thread_rests(monkeypatch):
    text: Any = Text()
    rng, now, timers = Random(1), [10**10], []
    monkeypatch.setattr(holds, "time", SimpleNamespace(monotonic_ns=lambda: now[0]))
    breakpoints = Mock(set=text.set, language=lambda _: "")
    order: Any = {"seed": 1, "share": 0.8, "gap_ns": GAP_NS, "visits": {"100": 5000}, "only": []}
    server = holds.Holds(
        breakpoints,
        Mock(add=lambda *timer: timers.append(timer)),
        lambda _: None,
        **order,
    )
    for _ in range(3000):
        now[0] = server.next_turn()
        for due_ns, act in [timer for timer in timers if timer[0] <= now[0]]:
            timers.remove((due_ns, act))
            act()
        for at in (at for at, byte in enumerate(text.wanted) if byte == TRAP):
            server.on_hit(99 if at >= SHARED else rng.randint(1, 10), 1, Function(text, at))
    done = [(int(point), *times) for point, *times, _ in server.report(0.8, {})["holds"]]
    turns = Counter(at for at, *_ in done)
    assert len(turns) == SHARED + OWN
    assert max(turns.values()) - min(turns.values()) <= 2
    own = [times for at, *times in done if at >= SHARED]
    own = own[OWN:]  # The first hit of a function does not wait for the end of a rest.
    assert all(then >= at + (1 + holds.REST) * length for (at, length), (then, _) in pairwise(own))
