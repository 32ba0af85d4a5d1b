"""Tests the way of a log line from its file to the list of events."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from harness.core.cluster.node_logs import LOG_TIMES
from harness.core.events import StepTaken
from harness.core.operations import Call, Operation, Outcome
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.engine.liveness import process_watch
from harness.privacy.public import public_record
from harness.reports import build
from harness.reports.exports import issue
from harness.reports.pages import events, html
from harness.reports.pages.clues import clues
from harness.store import node_logs
from tests.unit.reports import records
from tests.unit.reports.logs import with_logs
from tests.unit.reports.pages import page, unpacked
from tests.unit.reports.walks import scene


def lines_of(run: RunRecord) -> list[tuple[float | None, str]]:
    merged, _ = events.merged_events(build(run), ())
    lines = (event for event in merged if event.kind > events.CLUSTER)
    return [(line.at / SECOND if line.sure else None, line.text) for line in lines]


def clues_of(run):
    merged, _ = events.merged_events(build(run), run.history.operations)
    return [clue.line.text for clue in clues(merged)]


def test_a_clue_is_new_and_lies_within_the_proof(tmp_path):
    early = {1: "ERROR slow 1", 2.5: "ERROR long ago"}
    late = {23: "ERROR slow 2", 23.1: "lease", 23.2: "  frame", 23.3: "  WARN x", 30: "ERROR later"}
    assert clues_of(with_logs(tmp_path, n1=early, n2=late)) == ["  WARN x", "lease"]


def test_of_many_clues_the_most_severe_and_first_are_shown(tmp_path):
    texts = "plain", "cannot sync", "WARN x", "ERROR x", "cannot open", "panic: <b>"
    run = with_logs(tmp_path, n1={23 + place / 100: text for place, text in enumerate(texts)})
    assert clues_of(run) == ["panic: <b>", "ERROR x", "WARN x", "cannot sync"]
    assert "panic: &lt;b&gt;</span></a>" in html.render(build(run))


def test_a_failed_node_is_explained_by_its_lasting_trouble():
    lines = [(1, "n1", "ERROR disk"), (2, "n1", "WARN gap 1"), (8, "n1", "WARN gap 2")]
    lines += [(9, "n2", "ERROR no peer")]
    logged = [events.Event(at * SECOND, events.LOG_WARNING, node, text) for at, node, text in lines]
    first, *others = clues([*logged, events.Event(10 * SECOND, events.PROOF, "", "")], ["n1"])
    assert (first.line.text, first.times, first.last_ns) == ("WARN gap 1", 2, 8 * SECOND)
    assert len(others) == 2


def test_a_node_that_hangs_is_explained_by_its_last_line():
    lines = {-2: "opening", -1: "listening", 4: "opening"}
    logged = [events.Event(at * SECOND, events.LOG, "n1", text) for at, text in lines.items()]
    (clue,) = clues([*logged, events.Event(34 * SECOND, events.PROOF, "", "")], ["n1"])
    assert (clue.place, clue.remark) == (2, "its last line for 30 s")


def test_the_arrival_orders_lines_whatever_the_clocks_show(tmp_path):
    run = with_logs(tmp_path, n1={1: "00:00:50 x", 3: "z"}, n2={2: "00:00:00 y", 4.01: "00:00:04"})
    assert lines_of(run) == [(1, "00:00:50 x"), (2, "00:00:00 y"), (3, "z"), (4, "00:00:04")]


@pytest.mark.parametrize("index", [None, b"", b"\xff damaged\n12"])
def test_without_arrivals_a_line_has_its_own_time(tmp_path, index):
    run = with_logs(tmp_path, n1={1: "no time"}, n2={2: "00:00:09 panic\n  frame"})
    for path in tmp_path.rglob(LOG_TIMES):
        path.unlink() if index is None else path.write_bytes(index)
    assert lines_of(run) == [(9, "00:00:09 panic"), (None, "  frame"), (None, "no time")]
    assert "Log of n1, n2: the times come from the lines" in page(run).text


@pytest.mark.parametrize(("limit", "most"), [("MOST_LINES", 11), ("MOST_BYTES", 82)])
def test_a_long_log_keeps_the_lines_around_the_violation(tmp_path, monkeypatch, limit, most):
    monkeypatch.setattr(node_logs, limit, most)
    run = with_logs(tmp_path, n1={second: f"line {second:02}" for second in range(60)}, n2={0: "x"})
    short, *kept = lines_of(run)
    assert short == (0, "x") and (23, "line 23") in kept and len(kept) in (10, 11)
    first, last = (int(text[5:]) for _, text in (kept[0], kept[-1]))
    text = page(run).text
    assert f"n1: the first {8 * first} bytes are left out. They are in nodes/n1/log.txt." in text
    assert f"the last {8 * (59 - last)} bytes" in text


def test_a_long_line_says_that_it_was_cut(tmp_path):
    ((_, text),) = lines_of(with_logs(tmp_path, n1={1: "x" * 70_000}))
    assert text == "x" * events.LONG + "… [cut from 70,000 characters]"


def test_packed_lines_have_no_secrets_and_keep_their_times(tmp_path):
    log: dict[float, str] = {
        2: "-----BEGIN PRIVATE KEY-----\nsesame\nsesame\n-----END PRIVATE KEY-----",
        3: "ERROR \x1b[3mpassword\x1b[0m\x1b[2m=\x1b[0msesame77 for sesame-of-option",
        4: "\x1b[32mready",
    }
    run = with_logs(tmp_path, n1={1: "got sesame77"}, n2=log)
    spec = replace(records.PLAN.spec, server="db --password sesame-of-option")
    run = replace(run, plan=replace(records.PLAN, spec=spec))
    # Without the tails, only the files name the password. `harness check` masks a record twice.
    for shown in (run, public_record(replace(run, logs={}))):
        assert "sesame" not in str(unpacked(page(shown))) + issue.text(build(shown))
        assert lines_of(shown)[-1] == (4, "\x1b[32mready")


def test_repeats_and_warnings_have_their_own_kinds(tmp_path):
    log: dict[float, str] = {second: f"WARN peer {second}f" for second in (1, 2, 3, 4, 11)}
    merged, _ = events.merged_events(build(with_logs(tmp_path, n1=log | {12: "elected"})), ())
    kinds = [events.KINDS[event.kind] for event in merged if event.kind > events.CLUSTER]
    assert kinds == [*["warnings"] * 3, "repeats", "warnings", "other log lines"]


def test_words_of_hexadecimal_letters_are_no_numbers(tmp_path):
    run = with_logs(tmp_path, n1={1: "n2 added\n" * events.MOST_ALIKE + "n2 dead"})
    merged, _ = events.merged_events(build(run), ())
    assert [event.kind for event in merged if event.text == "n2 dead"] == [events.LOG]
    assert clues_of(with_logs(tmp_path / "later", n1={1: "n2 added", 23: "n2 dead"})) == ["n2 dead"]


def test_a_line_at_the_violation_is_no_repeat(tmp_path):
    run = with_logs(tmp_path, n1={21: "get 1\nget 2\nget 3", 22: "get 4", 23.344: "get 5"})
    text = page(run).text
    assert "get 5" in text and "get 4" not in text


def test_a_quoted_time_does_not_move_later_lines():
    run = replace(records.valid(), logs={"n1": "expires 00:05:00\n00:00:02 next"}, wall_ns=0)
    assert (2, "00:00:02 next") in lines_of(run)


def test_the_harness_notes_when_a_log_grows(tmp_path, monkeypatch):
    monkeypatch.setattr(process_watch, "LOG_POLL_S", 0)

    async def write() -> None:
        with process_watch.timing_logs([tmp_path, tmp_path / "removed"]):
            (tmp_path / "log.txt").write_text("one\n")
            for _ in range(3):
                await asyncio.sleep(0)
            (tmp_path / "log.txt").write_text("one\ntwo\n")

    asyncio.run(write())
    assert (tmp_path / LOG_TIMES).read_text().split()[::2] == ["4", "8"]


def test_the_harness_notes_the_size_of_a_log_at_the_end_of_a_step(tmp_path):
    async def write() -> None:
        with process_watch.timing_logs([tmp_path]) as subscriber:
            (tmp_path / "log.txt").write_text("one\n")
            subscriber(StepTaken(0, scene(1, "")))
            (tmp_path / "log.txt").write_text("one\ntwo\n")

    asyncio.run(write())
    assert (tmp_path / LOG_TIMES).read_text().split()[::2] == ["4", "8"]


def test_the_text_of_an_operation():
    read = Operation(0, 7, Call("read", "k"), Outcome.OK, 0, 1, None)
    assert events.operation_text(read) == "process 7: read → nil on k"
    unknown = replace(read, process=1_000_003, node="n1", outcome=Outcome.INFO, error="late")
    assert events.operation_text(unknown) == "final client: read on k, unknown: late"
    many = events.operation_text(replace(read, result=(*range(1000),)))
    assert many.endswith("998 999] (1,000 elements) on k") and len(many) < 2 * events.SHORT
