"""The explanation from an excerpt of a long history must be that from the whole history."""

from __future__ import annotations

import random
from dataclasses import replace
from unittest.mock import patch

import pytest

from benchmarks.checker.families import Sample
from harness.checker import check, parse_model
from harness.checker.anomalies import writes
from harness.checker.checks.consistency import LinearizabilityCheck
from harness.checker.explain import excerpt
from harness.checker.explain.minimize import fails_at
from harness.checker.search.limits import Budget
from harness.core.operations import Call, History, Operation, Outcome, written
from harness.core.protocols import Evidence, Limits
from tests.unit.checker.long_histories import long_history


def findings(history):
    result = LinearizabilityCheck().check(Evidence(history, model="cas-register"), Limits())
    return result.anomalies, [(it.kind, it.culprit, it.at_ns, it.legal) for it in result.anomalies]


@pytest.mark.parametrize("seed", [*range(14), 60, 695])
def test_an_excerpt_gives_the_same_findings(seed):
    history = long_history(random.Random(seed))
    _, found = findings(history)
    with patch.object(excerpt, "LONG", 10**9), patch.object(writes, "SHORT", 10**9):
        assert found == findings(history)[1]


def test_an_excerpt_is_short_and_has_the_source_of_an_old_value():
    operations = [
        Operation(it, 0, Call("write", None, it), Outcome.OK, 10 * it, 10 * it + 5)
        for it in range(5_000)
    ]
    read = replace(operations[4_000], call=Call("read"), result=7)
    operations[4_000] = read
    model = parse_model("register")
    found = excerpt.excerpt(operations, read, model)
    assert found is not None and len(found.related) < 250
    assert written(found.proof[0]) == 7
    assert fails_at(found.proof, read, model, Budget(Limits()))


@pytest.mark.slow
@pytest.mark.parametrize(("at_the_end", "kind"), [((), "lost element"), ((2_000,), "stale read")])
def test_one_element_explains_the_read_of_a_large_set(at_the_end, kind):
    adds = [
        Operation(it, 0, Call("add", None, it), Outcome.OK, 2 * it, 2 * it + 1)
        for it in range(5_001)
    ]
    rest = tuple(it for it in range(5_001) if it != 2_000)
    early = Operation(6_000, 1, Call("read"), Outcome.OK, 20_000, 20_001, rest)
    late = Operation(6_001, 1, Call("read"), Outcome.OK, 20_002, 20_003, rest + at_the_end)
    (anomaly,) = check(History([*adds, early, late]), "set", levels="never").anomalies
    assert (anomaly.kind, anomaly.operations) == (kind, (2_000, 6_000))
    assert "without 2000" in anomaly.sentence and anomaly.legal == ("{… 2000}",)


def test_a_busy_register_with_few_values_gets_a_short_counterexample():
    """Each of its writes overlaps a cas, so no window of it begins with a known state."""
    _, history = Sample("cas", 103, 6_000).histories()
    result = check(history, "cas-register", levels="never")
    (anomaly,) = result.anomalies
    assert 1 < len(anomaly.operations) < 10
    shown = [it for it in history.operations if it.index in anomaly.operations]
    assert (
        check(History(shown), "cas-register", engine="wgl").anomalies[0].culprit == anomaly.culprit
    )
