"""Tests the output on the console.

In a pipe, the output is plain lines. On a terminal, it is a panel. Text from outside must not
control the terminal.
"""

from __future__ import annotations

import io
import json
import re
from collections.abc import Iterator
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from rich.console import Console as Terminal

from harness import reports
from harness.core.events import (
    Checked,
    FaultChanged,
    JudgedSoFar,
    NodesSampled,
    Noted,
    OperationEnded,
    PhaseBegan,
    RunEnded,
    RunEvent,
    RunStarted,
    ViolationNoticed,
)
from harness.core.faults import Proof
from harness.core.protocols import NodeStatus
from harness.core.run import Ending, Noticed, RunRecord
from harness.core.units import SECOND
from harness.core.verdict import ExitCode, Verdict
from harness.reports.exports import json_output, junit
from harness.reports.model import build
from harness.reports.pages import html
from harness.reports.terminal import live
from harness.reports.terminal.console import Console
from harness.reports.terminal.plain import fault_line, guarded
from harness.reports.terminal.progress import Progress
from tests.support.faults import recorded
from tests.unit.reports import golden, records
from tests.unit.reports.records import FAULTS, FOLDER, HOSTILE, PLAN, ROLES

ESCAPES = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]")


class Utf8(io.StringIO):
    """A text stream with the encoding UTF-8, which can also claim to be a terminal."""

    def __init__(self, *, terminal: bool = False) -> None:
        super().__init__()
        self._terminal = terminal

    @property
    def encoding(self) -> str:  # type: ignore[override]
        return "utf-8"

    def isatty(self) -> bool:
        return self._terminal


def events(record: RunRecord) -> Iterator[RunEvent]:
    """The events that the engine would have sent during this run, in order."""
    yield RunStarted(PLAN, FOLDER)
    yield PhaseBegan(0, "set-up")
    yield PhaseBegan(0, "load")
    timed: list[tuple[int, int, RunEvent]] = []
    for item in record.history.operations:
        at_ns = item.start + 5 * SECOND if item.end is None else item.end
        timed.append((at_ns, 0, OperationEnded(at_ns, item)))
    for fault in record.faults:
        began, ended = fault.began_ns or 0, fault.ended_ns or 0
        timed.append((began, 1, FaultChanged(began, recorded(fault, ended_ns=None))))
        timed.append((ended, 1, FaultChanged(ended, fault)))
    for second in range(60):
        at_ns = second * SECOND
        statuses = tuple(
            NodeStatus(span.node, span.role, span.term, None)
            for span in ROLES
            if span.start <= at_ns < span.end and span.role != "down"
        )
        timed.append((at_ns, 2, NodesSampled(at_ns, statuses)))
    for _, _, event in sorted(timed, key=lambda item: item[:2]):
        yield event
    yield Noted(60 * SECOND, "healed in 0.4 s")
    yield PhaseBegan(60 * SECOND, "check")
    for result in record.results:
        yield Checked(61 * SECOND, result)
    yield RunEnded()


def output_of(record: RunRecord, stream: Utf8, **env: str) -> str:
    """Everything that the console writes during and after a run."""
    console = Console(stream, env=env)
    for event in events(record):
        console(event)
    records.finish(console, record)
    return stream.getvalue()


def test_a_fault_that_was_not_injected_has_one_line() -> None:
    stream, failed = Utf8(), recorded(FAULTS[0], began_ns=None, ended_ns=None, error="no leader")
    console = Console(stream)
    for fault in (failed, replace(failed, ended_ns=1)):
        console(FaultChanged(0, fault))
    assert len(stream.getvalue().splitlines()) == 1


def test_plain_lines() -> None:
    golden.check("stale-read.console.txt", output_of(records.stale_read(), Utf8()))


@pytest.mark.parametrize("name", ["valid", "unknown", "inadequate", "two_leaders"])
def test_last_blocks(name: str) -> None:
    made = getattr(records, name)()
    stream = Utf8()
    records.finish(Console(stream, env={}), made)
    golden.check(f"{name}.block.txt", stream.getvalue())


@pytest.mark.parametrize("count", [9, 40])
def test_sentences_replace_a_picture_that_does_not_fit(count: int) -> None:
    record = records.stale_read()
    indexes = tuple(item.index for item in record.history.operations[:count])
    steps = tuple(f"Step {number} of many." for number in range(1, count + 1))
    anomaly = replace(records.STALE, operations=indexes, culprit=indexes[-1], steps=steps, lane=())
    results = (replace(record.results[0], anomalies=(anomaly,)),)
    stream = Utf8()
    records.finish(Console(stream, env={}), replace(record, results=results))
    text = stream.getvalue()
    assert f"Step {count} of many. ✕ Legal here: 4." in text
    assert f"Step {count - 5} of many." in text
    assert f"Step {count - 6} of many." not in text
    assert f"The report has {count - 6} more operations." in " ".join(text.split())
    assert ("⑨├" in text) is (count == 9)


def test_lines_fit_80_columns() -> None:
    text = output_of(records.stale_read(), Utf8())
    block = text[text.index("✕ BROKEN") :].splitlines()
    words = [line for line in block if not re.match(r"  (Report|Reproduce|Next:) ", line)]
    assert len(words) > 10
    assert all(len(line) <= 80 for line in words)


def test_first_lines_are_seed_and_runtime() -> None:
    lines = output_of(records.valid(), Utf8()).splitlines()
    assert lines[0].startswith("seed 7312946 · raft · register")
    assert lines[1] == "runtime docker (docker works here)"


def test_a_terminal_gets_the_panel_and_a_ci_does_not() -> None:
    text = output_of(records.stale_read(), Utf8(terminal=True))
    assert "\x1b[" in text
    assert "00:22.000  fault F2 partition n1 n2 | n3 n4 n5" in text
    assert "00:30.000  fault F2" not in text
    plain = ESCAPES.sub("", text)
    assert "✕ BROKEN" in plain
    for env in ({"CI": "true"}, {"TERM": "dumb"}):
        text = output_of(records.stale_read(), Utf8(terminal=True), **env)
        assert "\x1b" not in text
        assert "00:22.000  fault F2" in text


def test_no_color() -> None:
    colours = re.compile(r"\x1b\[[0-9;]*3[0-9]")
    assert colours.search(output_of(records.stale_read(), Utf8(terminal=True)))
    text = output_of(records.stale_read(), Utf8(terminal=True), NO_COLOR="1")
    assert not colours.search(text)


def panel_at(seconds: float) -> str:
    progress = Progress()
    for event in events(records.stale_read()):
        if getattr(event, "at_ns", 0) > seconds * SECOND:
            break
        progress.see(event)
    stream = io.StringIO()
    terminal = Terminal(file=stream, width=80, no_color=True, markup=False)
    terminal.print(live.panel(progress))
    return stream.getvalue()


def test_the_panel_while_running() -> None:
    text = panel_at(26)
    golden.check("panel.txt", text)
    assert all(len(line) <= 80 for line in text.splitlines())
    assert re.search(r"n2  LEADER \?  term 3  cut off", text)
    assert re.search(r"F1 partition n5 \| n1 n2 n3 n4  ✓ took effect", text)
    assert re.search(r"F2 partition n1 n2 \| n3 n4 n5  4\.0 s", text)
    assert re.search(r"n4  no answer", panel_at(36))


def test_the_terminal_keeps_lines_about_failed_faults() -> None:
    without_effect = recorded(FAULTS[0], took_effect=Proof(False, "0 packets dropped"))
    broken = recorded(FAULTS[1], ended_ns=None, error="nft: permission denied")
    assert "HAD NO EFFECT (0 packets dropped)" in fault_line(without_effect)
    assert fault_line(broken).endswith("FAILED: nft: permission denied")
    stream = Utf8(terminal=True)
    console = Console(stream, env={})
    console(RunStarted(PLAN, FOLDER))
    for number, fault in enumerate((without_effect, broken, FAULTS[2])):
        console(FaultChanged(number, fault))
    console.close()
    console.close()
    text = ESCAPES.sub("", stream.getvalue())
    assert "HAD NO EFFECT" in text
    assert "FAILED: nft" in text
    assert "SIGKILL, restarted (leader was n4): took effect" not in text


def test_counts_every_ten_seconds() -> None:
    text = output_of(records.valid(), Utf8())
    counts = re.findall(r"^00:(\d\d)\.\d{3}  running", text, flags=re.MULTILINE)
    assert [int(second) // 10 for second in counts] == [1, 2, 3, 4, 5]


def test_a_second_run_starts_with_new_counts() -> None:
    stream = Utf8()
    console = Console(stream, env={})
    for record in (records.valid(), records.valid()):
        for event in events(record):
            console(event)
        records.finish(console, record)
    first, second = stream.getvalue().split("seed 7312946 ·")[1:3]
    counts = [re.findall(r"\d\d:\d\d\.\d{3}  running.*", part) for part in (first, second)]
    assert counts[0] == counts[1] != []


@given(st.text(st.characters(codec=None), max_size=30))
def test_no_value_becomes_a_command_or_a_control_sequence(text: str) -> None:
    record = replace(
        records.foreign(),
        ending=Ending("invalid", ExitCode.VIOLATION, f"::error::{text}"),
    )
    stream = Utf8()
    console = Console(stream, env={})
    for words in (text, f"::set-env::{text}", f"  ::x {text}", f"##[error]{text}"):
        console.say(words)
        console(Noted(0, words))
    records.finish(console, record)
    for line in stream.getvalue().split("\n"):
        assert line.isprintable()
        assert not line.lstrip().startswith("::")
        assert "##[" not in line
    stream.getvalue().encode()


def test_markup_of_rich_is_text() -> None:
    stream = Utf8(terminal=True)
    console = Console(stream, env={})
    console(RunStarted(PLAN, FOLDER))
    console(Noted(0, "[red]not red[/red] :boom: " + HOSTILE))
    console.close()
    assert f"[red]not red[/red] :boom: {HOSTILE}" in ESCAPES.sub("", stream.getvalue())
    hostile = Utf8(terminal=True)
    records.finish(Console(hostile, env={}), records.hostile())
    # The control sequence for a colour in the value is visible text.
    assert "\\x1b[31m\\u202e" in ESCAPES.sub("", hostile.getvalue())
    assert "\u202e" not in hostile.getvalue()


def test_guarded() -> None:
    assert guarded("a line") == "a line"
    assert guarded("::error::x") == "| ::error::x"
    assert guarded("   ::error::x") == "|    ::error::x"
    assert guarded("x ##[error]y") == "x ## [error]y"


def test_json_line() -> None:
    line = reports.json_line(records.stale_read())
    assert line.isascii()
    assert "\n" not in line
    data = json.loads(line)
    assert {"verdict", "exit_code", "run", "seed", "checkers", "stats", "report"} <= set(data)
    assert (data["verdict"], data["exit_code"], data["seed"]) == ("invalid", 1, 7312946)
    assert data["run"] == str(FOLDER)
    assert data["report"] == str(FOLDER / "report.html")
    assert data["stats"]["operations"] == {"total": 2592, "ok": 2533, "fail": 12, "info": 47}
    assert data["stats"]["faults"] == {"planned": 5, "injected": 5, "proven": 5, "healed": 5}
    assert data["checkers"]["linearizable"]["verdict"] == "invalid"
    assert data["checkers"]["linearizable"]["anomalies"][0]["operations"] == [4001, 4101, 4131]
    assert data["checkers"]["one-leader"]["verdict"] == "valid"
    foreign = json.loads(reports.json_line(records.foreign()))
    assert foreign["seed"] is None
    assert foreign["report"] is None
    assert reports.json_line(records.hostile()).isascii()


JUDGED = JudgedSoFar(5 * SECOND, Verdict.VALID, checked=1234, behind_ns=800_000_000)
NOTICED = Noticed(432, "k\x1b[2J", 5 * SECOND, 6 * SECOND, stopped=True)


def test_lines_show_the_live_check() -> None:
    stream = Utf8()
    console = Console(stream, env={})
    for event in (
        RunStarted(PLAN, FOLDER),
        JUDGED,
        NodesSampled(10 * SECOND, ()),
        ViolationNoticed(11 * SECOND, NOTICED),
    ):
        console(event)
    assert stream.getvalue().splitlines()[-2:] == [
        "00:10.000  so far   no violation in 1,234 operations (0.8 s behind)",
        "00:11.000  The load was stopped early because of a violation 5.0 s into the run.",
    ]


def test_the_panel_shows_the_live_check_until_the_final_check() -> None:
    progress = Progress()
    progress.see(JUDGED)
    terminal = Terminal(file=io.StringIO(), width=120)
    with terminal.capture() as capture:
        terminal.print(live.panel(progress))
    assert "so far: no violation in 1,234 operations (0.8 s behind)" in capture.get()
    progress.see(Checked(6 * SECOND, records.valid().results[0]))
    with terminal.capture() as capture:
        terminal.print(live.panel(progress))
    assert "so far" not in capture.get()


def test_all_views_show_when_the_load_was_stopped() -> None:
    record = replace(records.stale_read(), noticed=NOTICED)
    stream = Utf8()
    records.finish(Console(stream, env={}), record)
    words = "The load was stopped early because of a violation 5.0 s into the run."
    for text in (stream.getvalue(), junit.render(build(record)), html.render(build(record))):
        assert words in " ".join(text.split())
    assert json.loads(json_output.json_line(record))["noticed"] == {
        "operation": 432,
        "key": '"k\\u001b[2J"',
        "returned_ns": 5 * SECOND,
        "noticed_ns": 6 * SECOND,
        "stopped": True,
    }


def test_the_panel_says_why_the_load_outlasts_its_limit() -> None:
    active = {"F1": recorded(FAULTS[0], ended_ns=None)}
    stream = io.StringIO()
    Terminal(file=stream, width=80).print(
        live.panel(Progress(PLAN, 69 * SECOND, "load", faults=active))
    )
    assert stream.getvalue().splitlines()[0].endswith("69 s, finishing a fault")


def test_a_terminal_gets_the_header_in_whole_items(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    first, second, *_ = output_of(records.valid(), Utf8(terminal=True)).splitlines()
    assert len(first) <= 80 and first.endswith("5 nodes ·")
    assert second.startswith("    10 clients · ")
