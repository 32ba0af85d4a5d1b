"""Tests that a violation is reported only if every reading of a file has one."""

from __future__ import annotations

import csv
import json

import pytest

from harness.core.errors import UsageError
from harness.core.results.outcome import RunOutcome
from harness.runs.judge.path import judge
from harness.runs.judge.run_checks import Choices


@pytest.fixture
def ending(tmp_path):
    def of(content):
        (tmp_path / "history").write_text(content)
        return judge(tmp_path / "history", Choices()).record.ending

    return of


def as_json(table):
    rows = csv.DictReader(table.splitlines())
    objects = (
        {name: int(it) if it.isdigit() else it or None for name, it in row.items()} for row in rows
    )
    return "".join(f"{json.dumps(it)}\n" for it in objects)


PUTS = "client,op,start,end,value\n1,put,10,11,310\n1,put,12,13,475\n"
EVENTS = """process,type,f,value
1,invoke,read,
1,ok,read,
1,invoke,write,475
1,ok,write,475
2,invoke,read,
2,ok,read,475
"""


@pytest.mark.parametrize("table", [f"{PUTS}2,get,14,15,475\n", EVENTS])
def test_a_correct_table_that_is_cut_off_is_never_broken(table, ending):
    outcomes = set()
    for length in range(1, len(table) + 1):
        try:
            outcomes.add(ending(table[:length]).outcome)
        except UsageError:
            continue
    assert RunOutcome.BROKEN not in outcomes
    assert "only if the last row is complete" in ending(table[:-2]).sentence


@pytest.mark.parametrize(
    "rows", ["2,get,14,15,47\n", "2,get,14,15,310", "2,get,14,15,310\n2,get,16,17,47"]
)
def test_a_missing_line_end_does_not_hide_a_violation(rows, ending):
    assert ending(PUTS + rows).outcome is RunOutcome.BROKEN


@pytest.mark.parametrize("form", [str, as_json])
@pytest.mark.parametrize(("read", "outcome"), [(2, RunOutcome.UNDECIDED), (1, RunOutcome.BROKEN)])
def test_a_file_that_is_joined_with_itself(form, read, outcome, ending):
    table = f"client,op,start,end,value\n1,incr,1,2,1\n1,incr,3,4,1\n2,get,5,6,{read}\n"
    assert ending(form(table) * 2).outcome is outcome


def test_joined_tables_without_times(ending):
    assert "only if the joined tables" in ending(EVENTS * 2).sentence
    assert ending(EVENTS + EVENTS.partition("\n")[2]).outcome is RunOutcome.BROKEN


@pytest.mark.parametrize("form", [str, as_json])
@pytest.mark.parametrize(
    ("field", "last", "outcome"),
    [
        ("ttl", "get,,,", RunOutcome.UNDECIDED),
        ("expires_in", "put,c,5,0", RunOutcome.UNDECIDED),
        ("ttl", "get,a,,", RunOutcome.UNDECIDED),
        ("size", "get,,,", RunOutcome.BROKEN),
        ("size", "put,c,5,1", RunOutcome.BROKEN),
    ],
)
def test_keys_that_expire(form, field, last, outcome, ending):
    head = f"client,start,end,op,value,{field},expected_version"
    table = f"{head}\n1,1,2,put,a,5,0\n1,3,4,put,b,5,1\n2,20,21,{last}\n"
    assert ending(form(table)).outcome is outcome


@pytest.mark.parametrize("log", [False, True])
@pytest.mark.parametrize(
    ("reads", "outcome"),
    [
        (["[2 1]"], RunOutcome.PASSED),
        (["[1 2]"], RunOutcome.BROKEN),
        (["#{2 1}"], RunOutcome.UNDECIDED),
        (["[2 1]", "#{2 1}"], RunOutcome.UNDECIDED),
        (["[2 1]", "#{1}"], RunOutcome.BROKEN),
    ],
)
def test_a_set_does_not_show_the_order_of_a_list(reads, outcome, log, ending):
    event = "0 :%s :txn [%s]\n" if log else "{:process 0 :type :%s :f :txn :value [%s]}\n"
    pairs = [("[:append :x 2] [:append :x 1]",) * 2]
    pairs += [("[:r :x nil]", f"[:r :x {it}]") for it in reads]
    text = "".join(event % ("invoke", call) + event % ("ok", answer) for call, answer in pairs)
    assert ending(text).outcome is outcome


@pytest.mark.parametrize(
    ("rows", "outcome"),
    [
        ("2,get,3,4,,key not found", RunOutcome.BROKEN),
        ("2,get,3,4,,An error occurred (NoSuchKey) in GetObject", RunOutcome.BROKEN),
        ("2,get,3,4,,raft log entry not found", RunOutcome.UNDECIDED),
        ("2,get,3,4,raft log entry not found,", RunOutcome.UNDECIDED),
        ("2,get,3,4,,raft log entry not found\n2,get,5,6,,", RunOutcome.BROKEN),
        ("2,put,3,4,8,precondition failed\n2,get,5,6,8,", RunOutcome.BROKEN),
        ("2,put,3,4,8,retry: precondition failed\n2,get,5,6,8,", RunOutcome.UNDECIDED),
    ],
)
def test_a_phrase_within_an_error_proves_no_violation(rows, outcome, ending):
    assert ending(f"client,op,start,end,value,error\n1,put,1,2,7,\n{rows}\n").outcome is outcome


def test_an_error_does_not_turn_a_failed_read_into_a_read_of_nil(ending):
    text = """[0 :invoke :write 1] [0 :ok :write 1] [0 :invoke :read nil] [0 :ok :read 1]
        [0 :invoke :read nil] [0 :fail :read nil "raft log entry not found"]"""
    assert ending(text).outcome is RunOutcome.UNDECIDED
    assert "--map 'raft log entry not found=fail'" in ending(text).sentence
