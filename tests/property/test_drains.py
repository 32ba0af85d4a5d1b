"""Tests that the drains of a correct queue are never reported as a violation.

A drain is a call that removes all elements.
"""

from __future__ import annotations

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.checker import check
from harness.core.verdict import Verdict
from tests.support.recorded import read_text


def clients_of_a_queue(rng: random.Random, length: int) -> str:
    """Returns the EDN events of three clients of a correct queue. Some answers are lost."""
    queue: list[int] = []
    busy: dict[int, tuple[str, list[int]]] = {}
    lines: list[str] = []
    clients, element = [0, 1, 2], 0
    while len(lines) < length or busy:
        at = rng.randrange(3)
        client = clients[at]
        if client not in busy:
            if len(lines) >= length:
                continue
            f = rng.choice(("enqueue", "enqueue", "dequeue", "drain"))
            element += 1
            busy[client] = f, [element] if f == "enqueue" else []
            lines.append(f"[{client} :invoke :{f} {element if f == 'enqueue' else 'nil'}]")
            continue
        f, held = busy[client]
        lost = rng.random() < 0.15
        if f == "enqueue" and (not lost or rng.random() < 0.5):
            queue += held
        elif f == "dequeue" and queue and not (lost and rng.random() < 0.5):
            held.append(queue.pop(0))
        elif f == "drain" and queue:
            held.append(queue.pop(0))
            if not lost:
                continue
        del busy[client]
        if lost:
            lines.append(f"[{client} :info :{f} nil]")
            clients[at] += 3
        elif f == "drain":
            result = ":exhausted" if rng.random() < 0.1 else str(held).replace(",", "")
            lines.append(f"[{client} :ok :drain {result}]")
        else:
            lines.append(f"[{client} :ok :{f} {held[0] if held else 'nil'}]")
    return "\n".join(lines)


@pytest.mark.parametrize("model", ["fifo-queue", "unordered-queue"])
@given(st.integers(0, 2**32))
def test_a_correct_queue_is_never_a_violation(model: str, seed: int) -> None:
    text = clients_of_a_queue(random.Random(seed), 30)
    result = check(read_text(text, "h.edn", "edn").history, model)
    assert result.verdict is not Verdict.INVALID, (text, result.reason)
