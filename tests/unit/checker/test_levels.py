"""Tests the consistency levels below linearizability.

The tests use handwritten histories, and a comparison with all possible orders.
"""

from __future__ import annotations

import subprocess
import sys
from dataclasses import replace

import networkx as nx
import pytest

from harness.checker import check
from harness.checker.checks.registry import CHECKERS
from harness.checker.levels import effort
from harness.core.operations import FIRST_FINAL, MISMATCH, Call, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.values import Value
from harness.core.verdict import LEVELS, Verdict
from tests.oracles.fuzz_levels import (
    disagreement,
    random_case,
)

VALID, INVALID = Verdict.VALID, Verdict.INVALID
ORDERED = "ordered-sequential"


def history_of(text: str) -> History:
    """Builds a history from a text: in ``1:w1 2:r1``, process 1 writes 1, then process 2 reads 1.

    ``c12`` is a compare-and-set from 1 to 2, and ``x12`` is one that failed because it found
    another value. ``?`` marks a call without an answer. The operations do not overlap.
    """
    operations = []
    for index, word in enumerate(text.split()):
        process, _, what = word.partition(":")
        values = [None if it == "0" else int(it) for it in what.strip("?")[1:]]
        f = {"w": "write", "r": "read"}.get(what[0], "cas")
        asked: Value = {"read": None, "write": values[0]}.get(f, tuple(values))
        mismatch, unanswered = what[0] == "x", what.endswith("?")
        outcome = Outcome.INFO if unanswered else Outcome.FAIL if mismatch else Outcome.OK
        operations.append(
            Operation(
                index,
                int(process),
                Call(f, "k", asked),
                outcome,
                start=10 * index,
                end=None if unanswered else 10 * index + 5,
                result=values[0] if f == "read" else None,
                error=MISMATCH if mismatch else None,
            )
        )
    return History(operations)


def strongest(history: History, model: str = "cas-register") -> str:
    """The strongest level that the history satisfies, or ``none``."""
    found = check(history, model).strength
    if found is None:
        return "linearizable"
    assert tuple(found.levels) == tuple(LEVELS)[1:]
    return next((level for level, satisfied in found.levels.items() if satisfied is VALID), "none")


@pytest.mark.parametrize(
    ("text", "level"),
    [
        ("1:w1 1:w2 2:r2", "linearizable"),
        ("1:w1 1:w2 2:r1", ORDERED),
        ("1:w1 2:w2 3:r2 3:r1", "sequential"),  # the reads saw the writes in the other order
        ("1:w1 1:w2 3:r2 3:r1", "read-your-writes"),
        ("1:w1 1:w2 1:r1", "monotonic-reads"),
        ("1:w1 2:r9", "none"),
        ("1:w1 2:w2? 3:r1 3:r2 4:r1", ORDERED),
        ("1:w1 2:w2? 3:r2 3:r1", "sequential"),  # the write took effect, but only once
        ("1:w1 2:w2? 3:r1 3:r1", "linearizable"),
        ("1:c01 2:c12 3:r1", ORDERED),
        ("1:c01 2:c12 3:c13", "none"),  # two replaced the same value
        ("1:w5 1:x56 1:r5", "monotonic-reads"),  # refused although the expected value was there
        ("1:w5 1:x76 1:r5", "linearizable"),
    ],
)
def test_the_strongest_level(text: str, level: str) -> None:
    assert strongest(history_of(text)) == level


def test_an_unknown_initial_state_explains_one_value() -> None:
    assert strongest(history_of("2:r7 1:w1 1:w2 3:r2 2:r7"), "register:initial=any") == ORDERED
    assert strongest(history_of("1:w1 1:w2 2:r7"), "register:initial=any") == "none"
    assert strongest(history_of("1:w1 1:w2 2:r7 3:r8"), "register:initial=any") == "none"


def test_a_long_fork_is_not_sequential_whatever_was_there_at_first() -> None:
    def txn(process: int, *steps: Value) -> Operation:
        at = 10 * process
        return Operation(at, process, Call("txn", None, steps), Outcome.OK, at, at + 5, steps)

    fork = [
        txn(0, ("r", "x", None), ("r", "y", None)),
        txn(1, ("w", "x", 1)),
        txn(2, ("w", "y", 1)),
        txn(3, ("r", "x", 1), ("r", "y", None)),
        txn(4, ("r", "x", None), ("r", "y", 1)),
    ]
    result = check(History(fork), "multi-register:initial=any", promise="sequential")
    assert result.verdict is Verdict.INVALID


def test_satisfied_levels_are_listed_with_a_counterexample_to_the_next() -> None:
    stale = check(history_of("1:w1 1:w2 2:r1"), "register").strength
    assert stale is not None
    weaker = "the weaker level “ordered sequential” holds: all clients see"
    assert stale.sentence.startswith(f"Not linearizable, but {weaker}")
    back = check(history_of("1:w1 1:w2 4:w3 3:r2 3:r1"), "register").strength
    assert back is not None
    assert back.anomaly is not None
    assert back.sentence.endswith(": read your writes, writes follow reads, monotonic writes.")
    assert back.anomaly.sentence.startswith("Monotonic reads broken in k: process 3 read 2 and")
    assert back.anomaly.operations == (0, 1, 3, 4)


def test_a_weaker_promise() -> None:
    stale, back = history_of("1:w1 1:w2 2:r1"), history_of("1:w1 1:w2 3:r2 3:r1")
    assert check(stale, "register").verdict is INVALID
    satisfied = check(stale, "register", promise=ORDERED)
    assert (satisfied.checker, satisfied.verdict, satisfied.anomalies) == (ORDERED, VALID, ())
    assert "they are not linearizable: Process 2 read 1" in satisfied.reason
    broken = check(back, "register", promise=ORDERED)
    assert (broken.verdict, broken.anomalies[0].kind) == (INVALID, "not ordered sequential")


def test_only_some_of_many_violations_are_explained() -> None:
    back = history_of("1:w1 1:w2 3:r2 3:r1").operations
    keys = [
        replace(it, index=10 * key + it.index, call=replace(it.call, key=key))
        for key in range(5)
        for it in back
    ]
    found = check(History(keys), "register", promise=ORDERED).anomalies
    assert [len(it.operations) for it in found] == [4, 4, 4, 0, 0]
    assert found[4].sentence == "Not ordered sequential in 4."


@pytest.mark.parametrize(("third", "verdict"), [(1, INVALID), (2, VALID)])
def test_lost_data_violates_every_promise(third: int, verdict: Verdict) -> None:
    """The last write is lost if no node has it any more.

    If one of the three nodes still has the write, the other two are only outdated. The consistency
    level of this test allows that.
    """
    reads = "".join(f" {FIRST_FINAL + at}:r{it}" for at, it in enumerate((1, 1, third)))
    nodes = ("n1", "n2", "n3")
    operations = [
        Operation(
            it.index,
            it.process,
            it.call,
            it.outcome,
            it.start,
            it.end,
            it.result,
            node=nodes[it.process % FIRST_FINAL % 3],
        )
        for it in history_of(f"1:w1 2:w2{reads}").operations
    ]
    result = CHECKERS[ORDERED].check(Evidence(History(operations), nodes, "register"), Limits())
    assert result.verdict is verdict
    assert [it.kind for it in result.anomalies] == (["lost write"] if verdict is INVALID else [])


@pytest.mark.parametrize(("text", "cycle"), [("1:w1 1:w2 2:r1", True), ("1:w1 1:w2 2:r2", False)])
def test_the_graph_has_a_cycle_if_the_level_is_violated(text: str, cycle: bool) -> None:
    graph = check(history_of(text), "register").graph("k")
    assert nx.is_directed_acyclic_graph(graph) is not cycle
    assert graph.nodes[0] == {"value": "write 1", "operations": (0, 2) if cycle else (0,)}
    assert (
        graph.edges[0, 1]["because"]
        == "the write of 1 had been acknowledged before process 1 wrote 2"
    )


def test_same_result_as_trying_all_orders() -> None:
    for number in range(50):
        operations, model, initial_states = random_case(f"unit/{number}", 6)
        assert disagreement(operations, model, initial_states) is None, number


@pytest.mark.parametrize(
    ("end", "violated"),
    [
        ("1:w7 1:w8 2:r7", 0),
        ("1:w7 1:w8 1:r7", 3),
        ("1:w7 2:r7 2:x78 2:r7", 3),
        ("1:r0", 4),  # nil has two sources, so only the search finds the violation
    ],
)
def test_the_levels_of_a_long_register_with_few_values(end: str, violated: int) -> None:
    rounds = "1:w1 2:r1 1:c12 2:x13 1:w2 " * 1_001
    found = check(history_of(f"1:w0 {rounds} {end}"), "cas-register").strength
    assert found is not None
    assert Verdict.UNKNOWN not in found.levels.values()
    assert [*found.levels.values()].count(INVALID) == violated
    assert found.anomaly is not None
    assert len(found.anomaly.operations) in (2, 3, 4)
    assert (found.anomaly.kind == "stale read") == (not violated)


def test_only_the_search_for_the_promise_has_no_limit_of_length(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(effort, "MOST", 0)
    found = check(history_of("1:w1 1:w2 1:w1 1:w2 1:r1"), "register", promise="sequential")
    assert found.verdict is INVALID
    assert found.strength is not None
    assert found.strength.levels["read-your-writes"] is Verdict.UNKNOWN
    assert found.strength.levels["sequential"] is INVALID


def test_the_levels_are_decided_without_networkx() -> None:
    """It takes longer to load than most checks take."""
    code = "import sys, harness.checker.levels.strength; assert 'networkx' not in sys.modules"
    subprocess.run([sys.executable, "-c", code], check=True, timeout=60)


def test_after_an_unanswered_call_a_process_is_a_new_client() -> None:
    """The client has reconnected, perhaps to a node with older data."""
    for text, verdict in (("0:w1 0:r1? 0:r0", VALID), ("0:w1 0:r1 0:r0", INVALID)):
        for promise in ("sequential", "read-your-writes"):
            found = check(history_of(text), "register", promise=promise)
            assert found.verdict is verdict, (text, promise)


@pytest.mark.parametrize(
    ("model", "read", "verdict"),
    [("register", None, INVALID), ("register:read_nil=any", None, VALID), ("kv", "", INVALID)],
)
def test_losses_depend_on_the_model(model: str, read: Value, verdict: Verdict) -> None:
    """In some models, nil stands for any value.

    Then a final read of nil does not prove that a write is lost.
    """
    (wrote,) = history_of("0:w1").operations
    final = Operation(1, FIRST_FINAL, Call("read", "k"), Outcome.OK, 20, 25, read, node="n1")
    evidence = Evidence(History([wrote, final]), ("n1",), model)
    found = CHECKERS["sequential"].check(evidence, Limits())
    assert found.verdict is verdict
    assert any("lost" in it.kind for it in found.anomalies) == (verdict is INVALID)


def test_a_later_release_does_not_excuse_two_holders_of_a_lock() -> None:
    """The second acquire would have seen the future."""
    calls = (0, "acquire"), (1, "acquire"), (0, "release")
    history = History(
        [
            Operation(at, process, Call(f), Outcome.OK, 2 * at, 2 * at + 1)
            for at, (process, f) in enumerate(calls)
        ]
    )
    found = check(history, "mutex").strength
    assert found is not None
    assert {*found.levels.values()} == {INVALID}


def test_a_counter_is_read_but_not_written() -> None:
    read = Operation(0, 0, Call("read"), Outcome.OK, 0, 1, 5)
    found = check(History([read]), "counter", promise="sequential")
    assert found.reason == "No legal order: process 0 read 5, which was never its value."


def test_no_weaker_level_is_named_for_a_read_from_the_future() -> None:
    """The sentence about the weaker level would say that a read may be old."""
    read = Operation(0, 0, Call("read"), Outcome.OK, 0, 1, 2)
    write = Operation(1, 1, Call("write", None, 2), Outcome.OK, 2, 3)
    evidence = Evidence(History([read, write]), model="register")
    found = CHECKERS["linearizable"].check(evidence, Limits())
    assert found.anomalies[0].kind == "read from the future"
    assert found.strength is None


@pytest.mark.parametrize("options", ["", ":initial=any"])
@pytest.mark.parametrize(
    ("model", "f", "read", "words"),
    [
        ("kv-append", "append", (1, 9), "but 9 was never appended."),
        ("set", "add", (1, 9), "but 9 was never added."),
        ("kv-append", "append", (1, 1), "but 1 was added once."),
    ],
)
def test_no_level_allows_data_that_was_never_written(
    model: str, f: str, read: Value, words: str, options: str
) -> None:
    write = Operation(0, 0, Call(f, "k", 1), Outcome.OK, 0, 1)
    reads = [
        Operation(at, at, Call("read", "k"), Outcome.OK, 2 * at, 2 * at + 1, (1,)) for at in (1, 3)
    ]
    wrong = Operation(2, 2, Call("read", "k"), Outcome.OK, 4, 5, read)
    history = History(sorted([write, *reads, wrong], key=lambda it: it.start))
    for level in LEVELS:
        found = check(history, f"{model}{options}", promise=level)
        assert found.verdict is INVALID, level
        assert found.reason.endswith(words), level
