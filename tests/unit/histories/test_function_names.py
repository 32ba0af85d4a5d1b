"""Tests the translation of other tools' function names."""

from __future__ import annotations

from harness.core.operations import MISMATCH, Call, History, Operation, Outcome
from harness.core.values import Value
from harness.histories.guesses.order import for_model
from harness.histories.jsonl import Header
from harness.histories.reading import Recorded


def with_known_functions(history: History, known: set[str] | None = None) -> History:
    return for_model(Recorded("edn", Header(), history), "names", functions=known).history


def history(*calls: tuple[str, Value, Value]) -> History:
    return History(
        [
            Operation(place, 0, Call(f, None, value), Outcome.OK, place, place, result)
            for place, (f, value, result) in enumerate(calls)
        ]
    )


def test_a_set_is_a_write_only_beside_reads_of_one_value() -> None:
    beside = with_known_functions(history(("set", 1, "OK"), ("get", None, 1)))
    assert list(beside.called()) == ["write", "get"]
    assert beside.operations[0].result is None
    assert beside.warnings == ("set counts as write",)
    for other in (
        history(("set", 1, None), ("clear", 1, None)),
        history(("set", 1, None), ("read", None, (1, 2))),
    ):
        assert with_known_functions(other) == other


def test_an_update_of_a_pair_is_a_compare_and_set() -> None:
    done, refused = with_known_functions(
        history(("update", (1, 2), True), ("update", (3, 4), False))
    ).operations
    assert (done.call.f, done.outcome, done.result) == ("cas", Outcome.OK, None)
    assert (refused.call.f, refused.outcome, refused.error) == ("cas", Outcome.FAIL, MISMATCH)
    plain = history(("update", 5, None))
    assert with_known_functions(plain) == plain


def test_the_functions_of_a_given_model_keep_their_names() -> None:
    recorded = history(("set", 1, None), ("get", None, 1))
    assert with_known_functions(recorded, {"set", "get"}) == recorded
    assert list(with_known_functions(recorded, {"write", "read"}).called()) == ["write", "read"]


def test_unknown_functions_keep_their_names() -> None:
    recorded = history(("read-all!", None, None), ("enqueue", 1, None))
    assert with_known_functions(recorded) == recorded
