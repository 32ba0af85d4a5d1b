"""Tests that a history is read in the same way from every dialect of EDN."""

from __future__ import annotations

import random
from collections.abc import Sequence

from hypothesis import assume, given
from hypothesis import strategies as st

from harness.core.operations import Operation
from harness.core.values import Value
from tests.property.dialects import DIALECTS, Dialect, write_events
from tests.property.samples import register_events
from tests.support.pairing import pair
from tests.support.recorded import read_text


def essence(operations: Sequence[Operation]) -> list[object]:
    """Returns everything in a history that matters for the verdict.

    Processes are numbered in the order in which they appear, because their names do not matter.
    """
    processes = list(dict.fromkeys(it.process for it in operations))
    return [
        (it.index, processes.index(it.process), it.call, it.outcome, it.result) for it in operations
    ] + [(it.start, it.end, it.error == "mismatch") for it in operations]


@given(DIALECTS, st.integers(0, 10_000), st.sampled_from([(1, 2), ("a", "b c"), (":x", ":y")]))
def test_every_dialect_is_read(dialect: Dialect, seed: int, keys: tuple[Value, ...]) -> None:
    events = register_events(random.Random(seed), 40, keys if dialect.keyed else (None,))
    operations = pair(events)
    # Without a read it is unknown whether a pair has a key.
    assume(any(it.call.f == "read" for it in operations))
    history = read_text(write_events(events, dialect), "h.edn", "edn").history
    assert essence(history.operations) == essence(operations)
