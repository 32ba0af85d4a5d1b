"""Last reads that lack data prove a loss only if they have stopped gaining data."""

from typing import Any

import pytest

from harness.core.operations import (
    FIRST_FINAL,
    Call,
    Complete,
    Completion,
    History,
    Invoke,
    Outcome,
    operation,
)
from harness.core.protocols import Evidence, Limits
from harness.core.units import SECOND
from harness.core.verdict import Verdict
from harness.runs.plan import plugins


def verdict_of(promise, rows):
    operations = [
        operation(
            Invoke(2 * place, process, "n1", second * SECOND, call),
            Complete(2 * place + 1, 2 * place, second * SECOND + 1, Completion(Outcome.OK, answer)),
        )
        for place, (second, process, call, answer) in enumerate(rows)
    ]
    return plugins.checker(promise).check(Evidence(History(operations), ("n1",)), Limits()).verdict


@pytest.mark.parametrize(
    ("reads", "verdict"),
    [
        pytest.param({20: (1,), 22: (1, 2)}, Verdict.UNKNOWN, id="grows"),
        pytest.param({20: (1,), 22: (1, 2), 40: (1, 2)}, Verdict.INVALID, id="has stopped"),
        pytest.param({5: (1,), 60: (1, 2)}, Verdict.INVALID, id="grew at an unknown time"),
        pytest.param({20: (1, 2), 21: (1,), 22: (1, 2)}, Verdict.INVALID, id="flaps"),
        pytest.param({20: (1,), 22: (1, 7)}, Verdict.INVALID, id="invents an element"),
    ],
)
def test_a_recorded_set(reads, verdict):
    rows = [(element, 0, Call("add", "k", element), None) for element in (1, 2, 3)]
    rows += [(second, 1, Call("read", "k"), answer) for second, answer in reads.items()]
    assert verdict_of("eventual", rows) is verdict
    later = [(70, 2, Call("add", "other", 1), None), (85, 2, Call("read", "other"), ())]
    later.append((86, 2, Call("read", "other"), (1,)))
    assert verdict_of("eventual", rows + later) is verdict


@pytest.mark.parametrize(
    ("promise", "last", "verdict"),
    [
        ("serializable", (1, 2), Verdict.UNKNOWN),
        ("serializable", (1,), Verdict.INVALID),
        ("strict-serializable", (1, 2), Verdict.INVALID),
    ],
)
def test_the_final_reads_of_transactions(promise, last, verdict):
    appends: list[Any] = [(("append", "k", element),) for element in (1, 2, 3)]
    rows = [(second, 0, Call("txn", None, steps), steps) for second, steps in enumerate(appends)]
    for second, answer in ((16, (1,)), (30, last)):
        read = Call("txn", None, (("r", "k", None),))
        rows.append((second, FIRST_FINAL + second, read, (("r", "k", answer),)))
    assert verdict_of(promise, rows) is verdict
