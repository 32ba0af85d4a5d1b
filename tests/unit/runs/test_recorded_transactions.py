"""Tests the verdicts on transactions and banks as other tools record them."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest

from harness.checker import check_isolation
from harness.checker.transactions.steps import steps_of, with_steps
from harness.columns import selections
from harness.core.errors import UsageError
from harness.core.verdict import Verdict
from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices
from tests.oracles.fuzz_shapes import text_of
from tests.oracles.random_transactions import random_history
from tests.unit.checker.steps import step

SI, RC, SERIAL = "snapshot-isolation", "read-committed", "serializable"
LOAD = "y+1; " + "; ".join(f"z+{it} y:null" for it in range(12)) + "; y:[1]; y+2"
"""A load with stale reads."""
UNRELATED = "; ".join(f"u+{it} v:null" for it in range(12))


def events(lines):
    """Transactions one after the other. ``2@`` names the process, ! aborts, and ? is unknown."""
    for at, line in enumerate(lines.split("; ")):
        process, _, line = line.rpartition("@")
        steps = [*map(step, line.lstrip("!?").split())]
        event = {"process": int(process or 100 + at), "f": "txn"}
        asked = [(f, key, None if f == "r" else it) for f, key, it in steps]
        kind = {"!": "fail", "?": "info"}.get(line[0], "ok")
        yield event | {"type": "invoke", "value": asked}
        yield event | {"type": kind, "value": steps}


@pytest.fixture(params=["edn", "json", "csv"])
def ending(request, tmp_path, monkeypatch):
    """The operations of the EDN stay columns, and the others become Python objects."""
    if request.param == "edn":
        monkeypatch.setattr(selections, "SHORT", 0)

    def of(records, promise=None, model=None, last_reads=None):
        (tmp_path / "history").write_text(text_of([*records], request.param))
        choices = Choices(model, promise=promise, last_reads=last_reads)
        return judge(tmp_path / "history", choices).record.ending

    return of


@pytest.mark.parametrize(
    ("lines", "promise", "code", "words"),
    [
        # The last reads lack a commit.
        ("x+1; x+2; x:[2]", RC, 1, "lost data"),
        ("x+1; x+2; x:[2] y+1; y+2", RC, 1, "1 lost element"),
        ("x+1; x+2; x:null; x:[]", SERIAL, 4, "is behind"),
        ("x+1; 1@x:[1]; 1@x:null; x:null", SERIAL, 4, "is behind"),
        ("x=1; x=2; x:1; x:1", SI, 4, "is behind"),
        ("x:0 x=1; x:0; x:0", SI, 4, "is behind"),
        (f"x+1; {LOAD}; x:null; x:null", SI, 4, "is behind"),
        (f"{LOAD}; x+1; x:null; x:null", SI, 4, "or the node that answered is behind"),
        ("x+1; x:[1]; x:null; x:null", SI, 4, "lack 1"),
        ("x+1; x+2; x:[1]", SI, 4, "lack 2, which event 2 committed"),
        (f"{LOAD}; x+1; x:null", SI, 4, "is behind"),
        (f"{UNRELATED}; x+1; x:null", SI, 4, "is behind"),
        ("?x+1 y+1; x:[1]; y:null", SI, 4, "y lack 1"),
        ("x+1; x:null; x:null; x:[1]", SI, 0, "stale read"),
        ("y+1; y:null; ?x+1; !x+2; x:null; x:null y:[1]", SI, 0, "stale read"),
        ("y=1; y:null; ?x=1; x=2; x:1; x:1 y:1", SI, 0, "stale read"),
        ("x+1; x+2; x:[2]; x+3", SERIAL, 1, "1 lost element"),
        ("x+1; x:[] x+2; x:[2] x+3", RC, 1, "1 lost element"),
        ("x+1; x+2; x:[1]; x:[1]; x+3", SERIAL, 0, "stale read"),
        ("x+1; x+2 x:[2]", RC, 0, "against real time"),
        ("x+1; x+2; x:[2,1]; x+3; x:[2]; x+4", SERIAL, 0, "against real time"),
        ("x=1; ?x:null; !x:null", None, 4, "no read succeeded"),
        ("x+1; x+2; x:[2,1]; x+3; x:[2]", SERIAL, 4, "is behind"),
        # Rows had values at first.
        ("x:[] x=[1]; x:[1] y:[]", SERIAL, 0, "kept strict"),
        ("x:10; x=11; x=10", "strict-serializable", 3, "x held 10"),
        ("x:10; x=11; !x=10; x:11", SERIAL, 3, "x held 10"),
        ("x:[9] y:null; x+1 y+1; x:[9,1] y:[1]", SERIAL, 3, "x held [9] at first"),
        ("x+1 y+1; x:[9,1] y:[1]", SERIAL, 1, "garbage"),
        ("x:10 y:20 x=11; x:11 y:20", SERIAL, 3, "x held 10"),
        ("1@x:0 y:0 x=1; 1@x:1 x=0; 1@x:0", "strict-serializable", 0, "kept strict"),
        ("x=1; x:0; x:1", SERIAL, 0, "stale read"),
        ("x:10 x=11; x:10 x=12", SI, 1, "1 lost update"),
        ("x:0 y:0 x=1; x:0 y:0 y=1", SERIAL, 1, "1 write skew"),
        ("x:10; x:20", SERIAL, 1, "garbage"),
        ("x=1; x:7", SERIAL, 1, "garbage"),
        ("x:null; x:7", SERIAL, 1, "garbage"),
        ("!x=0; x:0", SERIAL, 1, "aborted read"),
        ("x=1 y:1; y=1 x:1", SERIAL, 1, "circular read"),
        ("!x=7; x:7", SERIAL, 1, "aborted read"),
        ("!x=7; x:7 y:0", SERIAL, 1, "aborted read"),
        ("x:5 x=6; x:6 x=5", "strict-serializable", 3, "x held 5 at first"),
        ("x:5 y:0 x=6; x=5", "strict-serializable", 3, "x held 5"),
        ("x:1 x=2; x:0 x=1", SERIAL, 0, "kept serializable"),
        ("x:7 y:null; y=1", SERIAL, 3, "x held 7 at first"),
        ("x:[9]; x+1; x:[9,1]", SERIAL, 3, "x held [9] at first"),
        ("x+1; x:[1]; x:[1,9]", SERIAL, 1, "garbage"),
        # Values are written twice.
        ("x=1; x:1 x=2; x:1 x=2; x:2", SI, 1, "1 lost update"),
        ("x=1; x:1 x=2; x:1 x=2; x:2", RC, 0, "1 lost update"),
        ("x=1; x:1 x=2; x:2 x=1; x:1 x=2; x:2", SERIAL, 0, "kept strict"),
        ("?x=1; ?x=1; x:1", SERIAL, 0, "legal order"),
        ("x=1 y=1; x=1 y=1; x=2 y=2; x=2 y=2; x:1 y:2", SI, 3, "written twice"),
        # Numbers come back as text.
        ('x+1; x:["1"]; x+2; x:["1","2"]', None, 0, "kept strict"),
        ('x="1"; x:1 x="2"; x:2', SI, 0, "kept strict"),
        ('x+1; x+2; x:["1","2"]; x:["2","1"]', None, 1, "incompatible"),
        ('x+1; x:[1]; x+2; x:["1","2"]', None, 1, "garbage"),
        # Elle has more names and levels.
        ("x+1; x:null; x:[1]", "strong-serializable", 1, "stale read"),
        ("x+1; x:null; x:[1]", "strong-snapshot-isolation", 1, "stale read"),
        ("x+1; x:null; x:[1]", "strong-PL-2", 0, "strong read committed"),
        ("x+1; x+2; x:[2,1]", "strong-read-uncommitted", 1, "against real time"),
        ("x+1; x:[1]", "consistent-view", 0, "kept strict"),
        ("!x+1; x:[1]", "consistent-view", 1, "aborted read"),
        ("x:null x+1; x:null x+2", "cursor-stability", 3, "lies between"),
        ("x+1; !x+2; ?x+3; x:[1]", None, 0, "in 2 committed transactions"),
    ],
)
def test_verdicts(lines, promise, code, words, ending):
    found = ending(events(lines), promise)
    assert (found.exit_code, words in found.sentence) == (code, True), found.sentence


def test_a_named_model_begins_empty(ending):
    assert ending(events("x:0 x=1"), SERIAL, "rw-register").exit_code == 1


def test_lists_as_one_text_are_refused(ending):
    with pytest.raises(UsageError, match='texts like "1,2"'):
        ending(events('x+1; x+2; x:"1,2"'))


def test_two_clients_of_one_node_prove_no_loss(ending):
    some = enumerate(events("x:null x+1; x:null; x:null"))
    assert ending(it | {"node": "n2" if at > 1 else "n1"} for at, it in some).exit_code == 4


@pytest.mark.parametrize(
    "lines",
    ["x+1; x:[]; x:[]", "x=1; x=2; x:1", "x+1; 1@x:[1]; 1@x:[]; x:[]", "?x+1 y+1; x:[1]; y:null"],
)
def test_the_user_says_whether_the_last_reads_are_final(ending, lines):
    asked = ending(events(lines), SI)
    assert asked.exit_code == 4
    for answer, code in (("final", 1), ("ordinary", 0)):
        assert f"--last-reads {answer}" in asked.sentence
        assert ending(events(lines), SI, last_reads=answer).exit_code == code


def test_the_lost_half_of_an_unanswered_transaction_is_not_called_acknowledged(ending):
    found = ending(events("?x+1 y+1; x:[1]; y:null"), SI, last_reads="final")
    assert found.exit_code == 1
    assert "acknowledged" not in found.sentence


def test_a_commit_that_one_node_still_has_is_not_lost(ending):
    some = enumerate(events("x+1; x:[1]; x:null"))
    records = [it | {"node": "n2" if at > 3 else "n1"} for at, it in some]
    assert ending(records, SI, last_reads="final").exit_code == 0


@pytest.mark.parametrize(("apart_ns", "code"), [(10**6, 4), (10**9, 1)])
def test_a_replica_that_is_milliseconds_behind_has_lost_nothing(ending, apart_ns, code):
    timed = (
        it | {"time": (1_700_000_000 * 10**9) + at * apart_ns}
        for at, it in enumerate(events("x+1; x+2; x:[2]"))
    )
    assert ending(timed, SI).exit_code == code


def from_a_slow_replica(rng, count):
    """Appends, and reads that lack the appends of up to 20 earlier lines."""
    appends = []
    for at in range(count):
        key = rng.choice("xyz")
        if rng.random() < 0.5:
            appends.append((key, at))
            yield f"{key}+{at}"
        else:
            until = at - rng.choice([0, rng.randrange(20)])
            seen = ",".join(str(value) for own, value in appends if own == key and value < until)
            yield f"{key}:[{seen}]"


@pytest.mark.parametrize("seed", range(10))
def test_a_slow_replica_is_no_violation_and_later_reads_settle_it(ending, seed):
    lines = [*from_a_slow_replica(random.Random(seed), 10 + 5 * seed)]
    whole = [f"{key}:[{','.join(it[2:] for it in lines if it[:2] == key + '+')}]" for key in "xyz"]
    for more, codes in (([], (0, 4)), (whole, (0,))):
        some = enumerate(events("; ".join(lines + more)))
        timed = (it | {"time": 1_700_000_000 * 10**9 + at * 10**6} for at, it in some)
        assert ending(timed, SERIAL).exit_code in codes


def test_strong_snapshot_isolation_allows_a_concurrent_write_skew(ending):
    first, done, second, *rest = events("x:null y+1; y:null x+1; x:[1] y:[1]")
    assert ending([first, second, done, *rest], "strong-snapshot-isolation").exit_code == 0
    assert ending([first, done, second, *rest], "strong-snapshot-isolation").exit_code == 1


def test_calls_of_reads_need_no_nil(ending):
    records = [*events("x:[1] y+1; y:[1] x+1")]
    for it in records[::2]:
        it["value"][0] = it["value"][0][:2]
    assert "circular read" in ending(records).sentence
    assert "circular read" in ending(it | {"value": [7, it["value"]]} for it in records).sentence


def test_only_completions(ending):
    def of(lines, promise=None):
        return ending([*events(lines)][1::2], promise)

    assert of("x:null y+1; y:null x+1").exit_code == 1
    assert of("!x+1; x:[1]").exit_code == 1
    assert "kept serializable (strong session) in 2" in of("x:1; ?x=1; x:null").sentence
    assert of("1@x+1; 1@x:null").exit_code == 0
    assert of("1@x+1; 1@x:null", "strong-session-serializable").exit_code == 1
    with pytest.raises(UsageError, match="needs the times of the calls"):
        of("x+1; x:null", "strict-serializable")


def calls(*pairs):
    for f, value, *end in pairs:
        event = {"process": 0, "f": f, "value": value}
        yield event | {"type": "invoke"} | ({"value": None} if f == "read" else {})
        yield event | {"type": "ok"} | dict(*end)


@pytest.mark.parametrize(
    ("reads", "code"),
    [
        ([{}, {"a": 5, "b": 5}, {"a": -1, "b": 11}, {"b": 10}], 0),
        ([[0.1, 0.2], [0.1 + 0.2, 0], ["0.30", "0"]], 0),
        ([{"a": 5, "b": 5}, {"a": 5, "b": 6}], 1),
        ([{"a": 5, "b": 5}, {"a": 5, "b": None}], 1),
        ([[5, 5], [4, 5]], 1),
        ([{"a": 5, "b": 5}, {"a": 5}], 4),
        ([{"a": 5, "b": 5}], 4),
    ],
)
def test_totals_of_a_bank(reads, code, ending):
    records = [*calls(("transfer", {"amount": 1}), *(("read", it) for it in reads))]
    assert ending(records).exit_code == ending(records, SI).exit_code == code
    with pytest.raises(UsageError, match="cannot show a violation of read-committed"):
        ending(records, RC)


def test_single_operations_with_an_isolation_level(ending):
    records = [*calls(("write", 1), ("write", 2), ("read", 1))]
    assert ending(records, "strict-serializable").exit_code == 1
    with pytest.raises(UsageError, match="isolation levels are checked for transactions"):
        ending(records, SI)


@pytest.mark.parametrize("error", ["key not found", 404, "empty", ["timeout", "not found"]])
def test_a_failed_read_proves_no_violation(error, ending):
    failed = "read", None, {"type": "fail", "error": error}
    assert ending(calls(("write", 1), failed, ("read", 1))).exit_code == 3
    assert ending(calls(failed, ("write", 1), ("read", 1))).exit_code == 0


def test_a_successful_read_stays_successful(ending):
    found = ending(calls(("write", "a"), ("read", "ERR timeout"), ("read", "a")))
    assert found.exit_code in (1, 3) and "never written" in found.sentence


@pytest.mark.parametrize(
    "pairs",
    [
        [("read", 5), ("write", 5)],
        [("read", 5), ("write", 1), ("cas", [1, 5])],
        [("read", [5]), ("add", 5)],
        [("read", [5]), ("append", 5)],
        [("read", "ab"), ("append", "ab")],
        [("read", "a.b."), ("append", "a."), ("append", "b.")],
    ],
)
def test_a_read_before_the_only_write_does_not_pass(pairs, ending):
    with pytest.raises(UsageError, match="This is legal only if"):
        ending(calls(*pairs))


def test_a_register_may_begin_with_a_zero_that_is_written_later(ending):
    assert ending(calls(("read", 0), ("write", 0))).exit_code == 0


def test_equal_values_cause_no_violation(count=150):
    """A history stays legal if some of its values become equal."""
    tried = 0
    for kind, history in map(random_history, map(str, range(count))):
        if kind in ("blind writes", "read before write"):
            tried += 1
            merged = [
                with_steps(
                    it, ((f, key, value and hash(value) % 2) for f, key, value in steps_of(it))
                )
                for it in history.operations
            ]
            before = check_isolation(history, "prefix").strength
            after = check_isolation(replace(history, operations=merged), "prefix", repeats=True)
            for name, verdict in before.levels.items() if before else ():
                assert after.strength
                assert (verdict, after.strength.levels[name]) != (Verdict.VALID, Verdict.INVALID)
    assert tried > 50
