"""Tests correct and faulty histories with the habits of other tools, in several formats."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from typing import Any
from unittest.mock import patch

import pytest

from harness.columns import selections
from harness.core import findings, operations
from harness.core.errors import UsageError
from harness.histories.meanings import Meanings
from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices
from tests.oracles.fuzz_shapes import text_of

PASSED, BROKEN, REFUSED, UNDECIDED, INCONCLUSIVE = range(5)
CALL = re.compile(r"^(?:(\d+)@)?([!?]?)(\w+)(?: ([^ >#]+))?(?: >(\S+))?(?: #(\d+))?$")
SENT, WROTE = "send 1 >4; send 2 >5", "write 1; write 2"
HALF = '?txn [["append",1,5],["append",2,6]]'


def events(calls, position="position"):
    """Each call is ``process@f argument >result #position``. ! fails, and ? has no answer."""
    for at, call in enumerate(calls.split("; ")):
        process, mark, f, argument, result, revision = CALL.findall(call)[0]
        event: dict[str, Any] = {
            "process": int(process or 100 + at),
            "f": f,
            "time": at * 5 * 10**9,
        }
        yield event | {"type": "invoke", "value": json.loads(argument or "null")}
        event |= {"type": {"!": "fail", "?": "info", "": "ok"}[mark], "time": event["time"] + 9}
        event |= {position: int(revision)} if revision else {}
        yield event | {"value": json.loads(result or "null")}


def read(key, answer):
    return f'txn [["r",{key},null]] >[["r",{key},{answer}]]'


@pytest.fixture
def checked(tmp_path, monkeypatch):
    monkeypatch.setattr(selections, "SHORT", 0)

    def of(calls, syntax, model=None, promise=None, edit=str):
        if isinstance(calls, str):
            calls = [*events(calls, "position" if syntax == "jsonl" else "revision")]
        (tmp_path / "history").write_text(edit(text_of(calls, syntax)))
        meanings = Meanings({"revision": "version"} if syntax == "edn" else {})
        return judge(
            tmp_path / "history", Choices(model, promise=promise, meanings=meanings)
        ).record

    with patch.dict(operations._table):
        yield of


def outcome(record):
    """The kind of the first violation, or else the exit code."""
    kinds = [anomaly.kind for result in record.results for anomaly in result.anomalies]
    return kinds[0] if record.ending.exit_code == BROKEN else record.ending.exit_code


@pytest.mark.parametrize(
    ("calls", "expected"),
    [
        # Values come back in another spelling.
        (f'{SENT}; poll 0 >[[4,"1"],[5,"2"]]', PASSED),
        (f'{SENT}; poll 0 >[[5,"2"]]', findings.LOST_RECORD),
        (f'{WROTE}; watch 0 >[[4,"MQ=="],[5,"Mg=="]]', UNDECIDED),
        (f'{WROTE}; watch 0 >[[5,"2"]]', "missed event"),
        (f'{WROTE}; watch 0 >[[4,1],[5,"2"]]', "phantom event"),
        ('put "1"; 1@listen >[1]; put "2"; 1@listen >[2]', PASSED),
        ('set 1; set 2; 1@listen >["2"]; 1@listen >["1"]', "events out of order"),
        ("put 1; del; put 2; watch 0 >[[1,1],[2,null],[3,2]]", PASSED),
        ("put 1; del; put 2; watch 0 >[[1,1],[3,2]]", "missed event"),
        # The key may have had data at first.
        (f"watch 0 >[[1,9],[2,null]]; {WROTE}; watch 2 >[[4,1],[5,2]]", UNDECIDED),
        (f"watch 0 >[[1,1],[2,2]]; {WROTE}; watch 2 >[[4,1],[5,2]]", UNDECIDED),
        (f"watch 0 >[[1,9]]; {WROTE}; watch 1 >[[5,2]]", UNDECIDED),
        (f"{WROTE}; watch 0 >[[1,9],[4,1],[5,2]]", UNDECIDED),
        (f"{WROTE}; watch 0 >[[1,1],[4,9],[5,2]]", "phantom event"),
        ("1@listen >[9]; write 1; 1@listen >[1]", UNDECIDED),
        ("1@listen >[9]; write 1; 1@listen >[1,9]", UNDECIDED),
        ("write 1; 1@listen >[1]; delete; 1@listen >[9]", "phantom event"),
        (f"poll 0 >[[0,9]]; {SENT}; poll 1 >[[4,1],[5,2]]", UNDECIDED),
        (f"{SENT}; poll 0 >[[4,9],[5,2]]", findings.LOST_RECORD),
        # Offsets and revisions in acknowledgements.
        ("send 1 >0; send 2 >-1; poll 0 >[[0,1],[1,2]]", PASSED),
        ("send 1 >5; send 2 >3; poll 0 >[[3,2],[5,1]]", findings.REORDERED_SENDS),
        ("?send 1; send 2 >3; poll 0 >[[3,2],[5,1]]", PASSED),
        ("write 1 #5; write 2 #6; watch 4 >[[6,2]]", "missed event"),
        ("write 1 #5; write 2 #6; watch 5 >[[6,2]]", PASSED),
        ("write 1 #5; write 2 #9; watch 4 >[[6,2]]", PASSED),
        ("write 1 #2; delete #5; write 2 #6; watch 4 >[[6,2]]", "missed event"),
        ("write 1 #2; delete #3; delete #5; write 2 #6; watch 4 >[[6,2]]", PASSED),
        ("write 1 #2; ?delete; delete #5; write 2 #6; watch 4 >[[6,2]]", PASSED),
        # Only a group reads.
        (f"{SENT}; consume >[[5,2],[4,1],[5,2]]", PASSED),
        (f"{SENT}; consume >[[4,1]]; 1000000@consume >[[5,2]]", PASSED),
        (f"{SENT}; consume >[[4,1],[5,2],[6,2]]", findings.DUPLICATE_RECORD),
        # A client waits until the end.
        ("write 1; watch 0 >[[1,1]]" + "; 1@watch 0 >[]" * 4, INCONCLUSIVE),
        ("write 1" + "; 1@watch 0 >[]" * 4 + "; 1@watch 0 >[[1,1]]", PASSED),
        ("write 1; 1@listen >[]; 1@listen >[1]; write 2" + "; 1@listen >[]" * 4, INCONCLUSIVE),
        ("send 1 >0; poll 0 >[[0,1]]" + "; 1@poll 0 >[]" * 4, INCONCLUSIVE),
        ("send 1 >0; poll 0 >[[0,1]]" + "; 1@poll 1 >[]" * 4, PASSED),
        # No write or no read succeeded.
        ("!write 1; read", INCONCLUSIVE),
        ("?write 1; read >0", INCONCLUSIVE),
        ("?write 1; read >1", PASSED),
        ("?add 1; read >[]", INCONCLUSIVE),
        ("?add 1; read >[1]", PASSED),
        ("?add 1; ?add 1; read >2", PASSED),
        ("!enqueue 1; dequeue", INCONCLUSIVE),
        ("enqueue 1; ?dequeue", INCONCLUSIVE),
        (f"{HALF}; {read(1, [])}", INCONCLUSIVE),
        # A transaction without an answer is visible.
        (f"{HALF}; {read(1, [5])}; {read(2, [6])}", PASSED),
        (f"{HALF}; {read(2, [])}; {read(1, [5])}", PASSED),
        (f"{HALF}; {read(1, [5])}; {read(2, [])}; {read(2, [])}", INCONCLUSIVE),
    ],
)
def test_all_formats_agree(calls, expected, checked):
    for syntax in ("edn", "json", "csv", "jsonl"):
        assert outcome(checked(calls, syntax)) == expected, syntax


@pytest.mark.parametrize(
    ("calls", "expected"),
    [
        ("send 1 >-1; send 2 >3; 1000000@poll 0 >[[3,2]]", findings.LOST_RECORD),
        ("send 1 >-1; send 2 >3; 1000000@poll 3 >[[3,2]]", INCONCLUSIVE),
        ("send 1 >0; poll 0 >[[0,1]]" + "; 1000000@poll 0 >[]" * 4, findings.LOST_RECORD),
        ("send 1 >0" + "; 1000000@poll 0 >[[0,1]]; send 2 >1; poll 1 >[[1,2]]", PASSED),
    ],
)
def test_large_processes_are_final_after_all_changes(calls, expected, checked):
    assert outcome(checked(calls, "jsonl")) == outcome(checked(calls, "json")) == expected


@pytest.mark.parametrize(("answer", "model"), [("[7]", "set"), ("70", "counter")])
def test_old_data_shows_no_unanswered_addition(answer, model, checked):
    record = checked(f"?add 1; read >{answer}", "edn", f"{model}:initial=any")
    assert outcome(record) == INCONCLUSIVE


def test_a_named_model_needs_reads_too(checked):
    assert outcome(checked("add 1; !read", "edn", "counter")) == INCONCLUSIVE


@pytest.mark.parametrize(
    ("calls", "words"),
    [
        ('txn [["append",1,5]]; txn [["r",1,null]]', "leaves out a read"),
        (
            f'txn [["r",1,null],["append",1,5]] >[["append",1,5]]; {read(1, [5])}',
            "leaves out a read",
        ),
        (f'txn [["w",1,5]]; {read(1, 5)}; txn [["r",1,null]]', "leaves out a read"),
        (f'txn [["r",1,null]] >[["r",1,""]]; txn [["append",1,5]]; {read(1, [5])}', "empty text"),
    ],
)
@pytest.mark.parametrize("syntax", ["edn", "json", "csv", "jsonl"])
def test_reads_without_proper_answers_are_refused(calls, words, syntax, checked):
    with pytest.raises(UsageError, match=words):
        checked(calls, syntax)


@pytest.mark.parametrize(
    ("calls", "model", "hint"),
    [
        ("read >0; write 1; read >1", "register", "register"),
        ("read >0; write 1; read >0", "register", None),
        (read(1, 7), "rw-register", "multi-register"),
        (f'{read(1, 0)}; txn [["w",1,0]]', None, "multi-register"),
    ],
)
def test_a_read_of_an_initial_value_gets_a_hint(calls, model, hint, checked):
    named = re.findall(r"--model (\S+):initial=any", checked(calls, "edn", model).ending.sentence)
    assert named == ([hint] if hint else [])


@pytest.mark.parametrize("never", [2**63 - 1, 2**64 - 1, 2**53 - 1, 1e308, "Infinity", -1, 0])
@pytest.mark.parametrize(("last", "code"), [(2, PASSED), (1, BROKEN)])
def test_an_end_that_stands_for_never(never, last, code, checked):
    calls = [
        ("put", 1, 15),
        ("put", 2, never),
        ("get", None, never),
        ("get", 2, 45),
        ("get", last, 55),
    ]
    records = [
        {"client": at, "op": f, "value": value, "start": 10 * at, "end": end}
        for at, (f, value, end) in enumerate(calls, 1)
    ]
    assert {checked(records, syntax).ending.exit_code for syntax in ("json", "csv")} == {code}


def test_an_event_at_the_end_of_time(checked):
    records = [*events("write 1; read >1; read >1; read >7")]
    records[-1]["time"] = 2**63 - 1
    assert outcome(checked(records, "json")) == PASSED


@pytest.mark.parametrize(
    ("tokens", "more", "model", "code"),
    [
        ([81234, 9051, 55310, 70002], "", None, UNDECIDED),
        ([81234, 9051, 55310, 70002], "", "fenced-lock", BROKEN),
        ([81234, 9051, 55310, 70002], "; acquire >4711; acquire >90210", None, BROKEN),
        ([7, 8, 9, 7, 8], "", None, UNDECIDED),
        ([7, 8, 9, 1, 2], "", None, UNDECIDED),
        ([7, 8, 9, 1, 2], "", "fenced-lock", BROKEN),
    ],
)
def test_tokens_may_only_name_the_holder(tokens, more, model, code, checked):
    holds = (
        f"{at % 3}@acquire >{token}; {at % 3}@release {token}" for at, token in enumerate(tokens)
    )
    assert checked("; ".join(holds) + more, "edn", model).ending.exit_code == code


@pytest.mark.parametrize(
    ("answer", "code"), [("#{3 8}", UNDECIDED), ("#{3}", BROKEN), ("[3 8]", BROKEN)]
)
def test_a_set_has_no_order(answer, code, checked):
    record = checked(
        "append 8; append 3; read >777", "edn", edit=lambda text: text.replace("777", answer)
    )
    assert record.ending.exit_code == code


def test_replicas_are_shown_where_they_differ(checked):
    def ending(last):
        adds = "".join(f"add {number}; " for number in range(10, 50))
        reads = "; ".join(
            f"read >{json.dumps(some, separators=(',', ':'))}" for some in ([*range(10, 50)], last)
        )
        return checked(f"{adds}!read; !read; {reads}", "edn", promise="eventual")

    assert outcome(ending([*range(10, 50), 11])) == findings.DUPLICATE_ELEMENT
    assert "[10 12 13" in ending([10, *range(12, 50)]).ending.sentence


@pytest.mark.soak
def test_no_verdict_depends_on_the_seed_of_hashes(tmp_path):
    keys = json.dumps([*range(20)], separators=(",", ":"))
    kafka = [f'send [["send","{key}",1]] >[["send","{key}",[0,1]]]' for key in range(20)]
    kafka += [f'poll [["poll"]] >[["poll",{{"{key}":[[0,1]]}}]]' for key in range(20)]
    adds = "".join(f'?add "{letter}"; ' for letter in "abcdef")
    files = {
        "kafka": "; ".join([*kafka, f"assign {keys}"]),
        "set": f'{adds}read >["a","b","c"]; read >["d","e","f"]',
        "text": '?append "a"; ?append "ba"; ?append "cba"; read >"xcba"',
    }
    for name, calls in files.items():
        (tmp_path / name).write_text(text_of([*events(calls)], "json"))

    def verdicts(seed):
        command = [sys.executable, "-m", "harness", "check", "--json", "--no-merge", *files]
        environment = os.environ | {"PYTHONHASHSEED": seed}
        done = subprocess.run(
            command, cwd=tmp_path, env=environment, capture_output=True, check=False
        )
        return [
            (line["exit_code"], line.get("sentence") or line["error"])
            for line in map(json.loads, done.stdout.splitlines())
        ]

    first, *others = map(verdicts, "123")
    assert [code for code, _ in first] == [PASSED, BROKEN, REFUSED]
    assert others == [first, first]
