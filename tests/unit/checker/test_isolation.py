"""Tests the check of isolation levels: names, sentences, losses, limits and bad input."""

from __future__ import annotations

import json
import random
from dataclasses import replace
from itertools import count

import pytest

from harness.checker import check_isolation
from harness.checker.checks.isolation import IsolationCheck
from harness.checker.checks.registry import checks_for_promise
from harness.checker.transactions import analysis
from harness.checker.transactions.levels import MAIN
from harness.checker.transactions.replay import replays
from harness.checker.transactions.table import transactions_of
from harness.cli import main
from harness.columns.arrays import numbers
from harness.core.errors import UsageError
from harness.core.operations import FIRST_FINAL, Call, History, Operation, Outcome
from harness.core.protocols import Evidence, Limits
from harness.core.verdict import Verdict
from tests.unit.checker.steps import step

OUTCOMES = {"!": Outcome.FAIL, "?": Outcome.INFO}


def history(*lines, serial=False):
    """Each line is a transaction. It begins with ! if it aborted, ? if unknown, $ if final."""
    operations = []
    for at, line in enumerate(lines):
        outcome = OUTCOMES.get(line[0], Outcome.OK)
        steps = tuple(map(step, line.lstrip("!?$").split()))
        call = Call("txn", None, tuple((f, k, None if f == "r" else v) for f, k, v in steps))
        final = line[0] == "$"
        start = 1000 + at if final else 2 * at
        end = None if outcome is Outcome.INFO else start + 1 if serial or final else 100 + at
        result = steps if outcome is Outcome.OK else None
        operations.append(
            Operation(at, at + FIRST_FINAL * final, call, outcome, start, end, result)
        )
    return History(operations)


def check(made, promise="serializable", asked=""):
    return IsolationCheck(promise).check(Evidence(made, isolation=asked), Limits())


@pytest.mark.parametrize(
    ("lines", "kind", "kept", "words"),
    [
        (["x:[9]"], "garbage-read", "no isolation level", "but no transaction appended 9"),
        (["x+1", "x:[1,1]"], "duplicate-elements", "no isolation level", "appended only once"),
        (["x+1", "x+2", "x:[1]", "x:[2]"], "incompatible-order", "no isolation", "T3 read [1]"),
        (["x+1 x+2", "x:[2,1]"], "own-order", "no isolation", "another element before 2"),
        (["x+1 y+1", "x+2 y+2", "x:[1,2] y:[2,1]"], "G0", "no isolation", "T1 must come before"),
        (["!x+1", "x:[1]"], "G1a", "read uncommitted", "T1, which appended 1, aborted"),
        (["!x=1", "x:1"], "G1a", "read uncommitted", "T1, which wrote 1, aborted"),
        (["x+1 x+2", "x:[1]"], "G1b", "read uncommitted", "not T1's last write"),
        (["x+1 y:[1]", "y+1 x:[1]"], "G1c", "read uncommitted", "and T2 before T1"),
        (["x:[1] x+1"], "future-read", "read uncommitted", "before it appended 1 itself"),
        (["x+1 x:null"], "internal", "read uncommitted", "after it had appended 1 itself"),
        (["x+1", "x:null x:[1]"], "internal", "read committed", "from key x, and later [1]"),
        (["x:null x=1", "x:null x=2"], "lost-update", "read committed", "T1 and T2 both read nil"),
        (["x+1 y+1", "x:[1] y:[]"], "G-single-item", "read committed", "Read skew"),
        (["x+1", "y+1", "x:[1] y:[]", "x:[] y:[1]"], "G-nonadjacent-item", "read comm", "Long"),
        (["x:[] y+1", "y:[] x+1"], "G2-item", "snapshot isolation", "Write skew (G2-item)"),
    ],
)
def test_an_anomaly_has_its_name_and_the_level_that_was_kept(lines, kind, kept, words):
    result = check(history("z+1 z:[1]" if "=" not in "".join(lines) else "z=1", *lines))
    anomaly = result.anomalies[0]
    assert (result.verdict, anomaly.kind) == (Verdict.INVALID, kind)
    assert f"kept {kept}" in result.reason
    assert words in anomaly.sentence
    assert anomaly.operations == tuple(range(1, len(lines) + 1))


def test_the_sentence_names_what_was_asked_for_and_what_was_kept():
    skews = history("x:[] y+1", "y:[] x+1", "a:[] b+1", "b:[] a+1")
    kept = "kept snapshot isolation (strong session); 2 write skews"
    assert check(skews, asked="serializable").reason == f"asked for serializable; {kept}"
    passed = check(skews, "snapshot-isolation", "repeatable-read")
    assert (passed.verdict, passed.anomalies) == (Verdict.VALID, ())
    assert passed.reason.startswith(
        f"asked for repeatable read; held to snapshot isolation; {kept}"
    )
    assert passed.strength.anomaly.kind == "G2-item"


def test_a_proof_has_only_the_steps_and_elements_that_it_needs():
    before = [f"x+{it}" for it in range(1, 8)]
    made = history(
        *before, "q+1 x+8 y+1", "q:[1] x:[1,2,3,4,5,6,7] y:[1] z+1", "x:[1,2,3,4,5,6,7,8]"
    )
    (anomaly,) = check(made).anomalies
    assert [len(it.steps) for it in anomaly.transactions] == [2, 2]
    assert ("r", "x", ()) in anomaly.transactions[1].steps
    assert anomaly.cycle[1].reason == "T2 read [… 7] from key x, which lacks T1's append of 8"


def test_a_stale_read_violates_only_strict_serializability():
    made = history("x+1", "x:[]", "x:[1]", serial=True)
    assert check(made, "strong-session-serializable").verdict is Verdict.VALID
    assert check(made, "strict-serializable").anomalies[0].kind == "G-single-item-realtime"


def test_times_and_processes_may_need_more_than_64_bits():
    made = [
        replace(it, process=it.process - 2**64, start=it.start + 2**64, end=it.end + 2**64)
        for it in history("x+1", "x:[]", "x:[1]", serial=True).operations
    ]
    levels = check(History(made)).strength.levels
    assert levels["strong-session-serializable"] is Verdict.VALID
    assert levels["strict-serializable"] is Verdict.INVALID


def test_dirty_reads_of_unknown_transactions_keep_read_uncommitted():
    """The unknown transaction may have aborted, and then its append of y never happened."""
    made = history("?x+1 y+1", "x:[1]", "x+2 y+2", "x:[2] y:[2]")
    assert check(made, "read-uncommitted").verdict is Verdict.VALID
    assert check(made, "read-committed").verdict is Verdict.INVALID


@pytest.mark.parametrize(
    ("lines", "kind"),
    [
        (["x+1", "x+2", "$x:[1]", "$x:[]"], "lost element"),
        (["x:null x=1", "x:1 x=2", "$x:1", "$x:null"], "lost write"),
        (["x+1", "x+2", "$x:[1]", "$x:[1,2]"], None),
        (["x:null x=1", "x:1 x=2", "$x:1", "$x:2"], None),
        (["x+1", "?x+2", "$x:[1]"], None),
    ],
)
def test_a_write_that_no_final_read_has_is_lost_at_every_level(lines, kind):
    result = check(history(*lines), "read-uncommitted")
    assert [it.kind for it in result.anomalies] == ([kind] if kind else [])


def blind_writes(transactions, seed):
    """A serial run of transactions that do not read before they write. Ten calls overlap."""
    rng, state, values, operations = random.Random(seed), {}, count(1), []
    for at in range(transactions):
        steps: list[tuple[str, int, int | None]] = []
        for key in rng.sample(range(at // 20, at // 20 + 5), 3):
            if rng.random() < 0.5:
                state[key] = next(values)
                steps.append(("w", key, state[key]))
            else:
                steps.append(("r", key, state.get(key)))
        start, end = at - rng.randrange(10), at + rng.randrange(10)
        call = Call("txn", None, tuple(steps))
        operations.append(Operation(at, at, call, Outcome.OK, start, end, call.value))
    return History(sorted(operations, key=lambda it: it.start))


def test_the_search_finds_an_order_of_many_blind_writes():
    found = analysis.analyse(blind_writes(1000, seed=1))
    assert found.unordered_keys > 40
    assert set(found.levels.values()) == {Verdict.VALID}


def test_a_very_stale_read_among_blind_writes_has_a_short_proof(monkeypatch):
    monkeypatch.setattr(analysis, "EFFORT", 0)  # The refutation needs no choice.
    operations = blind_writes(1000, seed=1).operations
    first = next(step for it in operations for step in it.result if step[:2] == ("w", 4))
    steps = (("r", *first[1:]),)
    stale = Operation(1000, 1000, Call("txn", None, steps), Outcome.OK, 2000, 2001, steps)
    (anomaly,) = check(History([*operations, stale]), "strict-serializable").anomalies
    assert (anomaly.kind, len(anomaly.transactions)) == ("G-single-item-realtime", 3)
    assert stale.index in anomaly.operations


def test_reads_that_lag_behind_timely_writes_need_little_search(monkeypatch):
    monkeypatch.setattr(analysis, "EFFORT", 10_000)
    late = [
        replace(it, start=it.start + 60, end=it.end + 60)
        if all(step[0] == "r" for step in it.result)
        else it
        for it in blind_writes(1000, seed=1).operations
    ]
    found = analysis.analyse(History(sorted(late, key=lambda it: it.start)), "serializable")
    assert found.levels["serializable"] is Verdict.VALID
    assert found.levels["strict-serializable"] is Verdict.INVALID


def test_a_search_that_gives_up_is_neither_a_pass_nor_a_violation(monkeypatch):
    monkeypatch.setattr(analysis, "EFFORT", 0)
    result = check(blind_writes(200, seed=1))
    assert result.verdict is Verdict.UNKNOWN and result.limit
    keys = result.figures["unordered_keys"]
    assert f"found, but the order of {keys} keys is unknown" in result.reason


@pytest.mark.parametrize(("other", "verdict"), [(None, Verdict.VALID), (7, Verdict.INVALID)])
def test_a_query_comes_before_or_after_the_time_in_which_a_row_matched(other, verdict):
    """The query has seen y, so it comes after the insert. With z, it comes before the change."""
    transactions = [
        (("insert", "x", 1), ("w", "y", 1)),
        (("w", "x", 2), *[("w", "z", other)] * bool(other)),
        (("rp", ("=", 1), (("y", 1),)), ("r", "z", None)),
    ]
    made = [
        Operation(at, at, Call("txn", None, it), Outcome.OK, at, 9 - at, it)
        for at, it in enumerate(transactions)
    ]
    assert check(History(made)).verdict is verdict


def test_the_time_limit_ends_the_check():
    result = IsolationCheck().check(Evidence(history("x+1")), Limits(until=0))
    assert result.verdict is Verdict.UNKNOWN and result.limit


@pytest.mark.parametrize(
    ("lines", "level", "order", "expected"),
    [
        (["x+1", "x:[1]"], "serializable", (0, 1), True),
        (["x+1", "x:[1]"], "serializable", (1, 0), False),
        (["x+1", "x:[]"], "serializable", (1,), False),
        (["!x+1", "x:[1]"], "read-committed", (0, 1), False),
        (["x+1", "x:[]"], "read-committed", (0, 1), True),
        (["x+1", "x:[]"], "strict-serializable", (1, 0), False),
        (["x:[] y+1", "y:[] x+1"], "snapshot-isolation", (0, 1, 0, 1), True),
        (["x+1", "x+2"], "snapshot-isolation", (0, 1, 0, 1), False),
    ],
)
def test_the_replay_accepts_only_a_legal_order(lines, level, order, expected):
    operations = history(*lines, serial=True).operations
    assert replays(transactions_of(operations), MAIN[level], numbers(order)) is expected


@pytest.mark.parametrize(
    ("lines", "words"),
    [(["x+1", "x+1"], "1 was written twice to x"), (["x+1", "y=1"], "both lists and registers")],
)
def test_a_malformed_history_is_refused(lines, words):
    with pytest.raises(UsageError, match=words):
        check(history(*lines))


def test_a_level_that_holds_comes_with_its_order():
    assert check_isolation(history("x:[1]", "x+1")).orders == {"strict-serializable": (1, 0)}


def test_a_commit_without_the_answers_of_its_reads_is_refused():
    write, read = history("x=1", "x:null").operations
    with pytest.raises(UsageError, match="answers of its reads are missing"):
        check(History([write, replace(read, result=None)]))


@pytest.mark.parametrize(
    ("lines", "verdict"),
    [
        (["x:null", "x=1"], Verdict.VALID),
        (["x:null x=1", "x:1"], Verdict.VALID),
        (["x=1", "x:1", "x:null"], Verdict.INVALID),
    ],
)
def test_calls_may_have_the_answers_even_if_reads_found_nothing(lines, verdict):
    bare = [
        replace(
            op, call=replace(op.call, value=op.result), result=None, start=3 * at, end=3 * at + 1
        )
        for at, op in enumerate(history(*lines).operations)
    ]
    assert check_isolation(History(bare)).verdict is verdict


def test_a_client_may_repeat_an_aborted_transaction():
    assert check(history("!x+1", "x+1", "x:[1]")).verdict is Verdict.VALID


def test_a_promise_must_fit_the_workload():
    assert checks_for_promise("linearizable", ["serializable"]) == ("strict-serializable",)
    with pytest.raises(UsageError, match="is about transactions"):
        checks_for_promise("serializable", ["linearizable"])
    with pytest.raises(UsageError, match="is not about transactions"):
        checks_for_promise("sequential", ["serializable"])


@pytest.mark.parametrize(
    ("answers", "options", "code", "model"),
    [
        (["[:w 1 2]", "[:r 1 2]"], [], 0, "rw-register"),
        (["[:w 1 2]", "[:r 1 nil]"], [], 1, "rw-register"),
        (["[:w 1 2]", "[:r 1 nil]"], ["--promise", "serializable"], 4, "rw-register"),
        (
            ["[:w 1 2]", "[:r 1 nil]"],
            ["--promise", "serializable", "--last-reads", "ordinary"],
            0,
            "rw-register",
        ),
        (["[:w 1 2]", "[:w 1 2]", "[:r 1 2]"], [], 0, "multi-register"),
        (["[:w 1 2]", "[:w 1 2]"], ["--promise", "serializable"], 0, "rw-register"),
        (["[:r 1 7]", "[:w 1 2]"], [], 3, "rw-register"),
        (["[:r 1 7]", "[:w 1 2]"], ["--model", "multi-register:initial=any"], 0, "multi-register"),
        (["[:r 1 7]", "[:w 1 2]"], ["--model", "rw-register"], 1, "rw-register"),
    ],
)
def test_a_file_of_registers_gets_the_check_that_fits(
    answers, options, code, model, tmp_path, capsys
):
    events = (
        f"{{:process {at} :type {kind} :f :txn :value [{it}]}}"
        for at, it in enumerate(answers)
        for kind in (":invoke", ":ok")
    )
    (path := tmp_path / "history.edn").write_text("\n".join(events))
    assert main(["check", str(path), "--json", *options]) == code
    assert (json.loads(capsys.readouterr().out).get("model") or "").startswith(model or "")


@pytest.mark.parametrize(("options", "code"), [([], 0), (["--promise", "strict-serializable"], 1)])
def test_a_file_of_lists_is_held_to_serializable_by_default(options, code, tmp_path, capsys):
    events = (
        f"{{:process {at} :type {kind} :f :txn :value [{it}]}}"
        for at, it in enumerate(["[:append 1 2]", "[:r 1 nil]", "[:r 1 [2]]"])
        for kind in (":invoke", ":ok")
    )
    (path := tmp_path / "history.edn").write_text("\n".join(events))
    assert main(["check", str(path), "--json", *options]) == code
    assert "1 stale read against real time" in capsys.readouterr().out
