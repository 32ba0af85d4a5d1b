"""Tests the output for GitHub.

Text from outside must not add commands or markup, and the summary must not exceed GitHub's size
limit.
"""

from __future__ import annotations

import io
import re
from dataclasses import replace
from pathlib import Path
from urllib.parse import unquote

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.results.reduction import Reduction, SmallStep
from harness.core.results.setup import Repeats
from harness.core.run import Ending
from harness.core.verdict import ExitCode
from harness.reports.exports.annotations import SUMMARY_LIMIT, commands, emit, summary
from harness.reports.model import build
from tests.unit.reports import golden, records, transactions
from tests.unit.reports.records import HOSTILE


def test_one_line_for_each_run_that_did_not_pass() -> None:
    runs = [records.valid(), records.unknown(), records.inadequate(), records.stale_read()]
    lines = commands([build(record) for record in runs])
    assert [line.split(" ")[0] for line in lines] == ["::error", "::error", "::warning"]
    assert lines[0] == (
        "::error title=raft register partition%2Ckill%2Cclock%3A BROKEN::"
        + records.STALE.sentence
        + "%0AThe answer came from n2, which had been cut off from the majority "
        "for 1.3 s and was still leader of term 3, while n4 was leader of term 4. “write 4” had "
        "been acknowledged by the leader n4. 935 ms before the answer, n4 was seen as the new "
        "leader.%0ALikely cause (a guess): Writes are acknowledged before a majority has them."
        "%0AReproduce this run: harness run --target raft --workload register --nemesis "
        "partition,kill,clock --runtime docker --bug stale-read --seed 7312946"
    )
    assert "UNDECIDED" in lines[1]
    assert "INCONCLUSIVE" in lines[2]


def test_the_last_line_counts_what_github_does_not_show() -> None:
    reports = [build(records.stale_read())] * 17 + [build(records.inadequate())] * 3
    lines = commands(reports)
    assert len(lines) == 13
    assert lines[9].endswith("%0Aand 7 more")
    assert not any("more" in line for line in lines[:9] + lines[10:])


@given(st.text(st.characters(codec=None), max_size=60))
def test_no_text_adds_a_command(text: str) -> None:
    record = replace(
        records.foreign(),
        ending=Ending("invalid", ExitCode.VIOLATION, f"%0A\r\n::error::{text}"),
        folder=Path("runs") / "x",
    )
    (line,) = commands([build(record)])
    assert line.isprintable()
    found = re.fullmatch(r"::error title=(.*?)::(.*)", line)
    assert found is not None
    title, message = found.groups()
    assert ":" not in title
    assert "," not in title
    assert re.sub(r"%(25|0A|3A|2C)", "", message).count("%") == 0
    assert message.startswith("%250A\\r\\n::error::")


def test_summary() -> None:
    reports = [build(record) for record in (records.valid(), records.stale_read())]
    golden.check("summary.md", summary(reports))


def test_hostile_text_in_markdown() -> None:
    text = summary([build(records.hostile())])
    fenced = re.sub(r"(`{3,})\n.*?\n\1\n", "", text, flags=re.DOTALL)
    assert HOSTILE not in fenced
    # The remaining tags come from the harness.
    tags = re.findall(r"(?<!\\)<[^>]*>", fenced)
    assert set(tags) <= {"<details>", "<summary>", "</summary>", "</details>"}
    ticks = build(replace(records.foreign(), folder=Path("a ```` b")))
    assert summary([ticks]).count("\n`````\n") == 2


@pytest.mark.slow
def test_the_summary_has_a_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    limit = SUMMARY_LIMIT // 20
    monkeypatch.setattr("harness.reports.exports.annotations.SUMMARY_LIMIT", limit)
    text = summary([build(records.stale_read())] * 100)
    assert len(text.encode()) <= limit
    assert "The reports have the rest." in text


def test_emit(tmp_path: Path) -> None:
    path = tmp_path / "summary.md"
    path.write_text("before\n", encoding="utf-8")
    out = io.StringIO()
    emit([records.stale_read()], out, {})
    assert out.getvalue() == ""
    env = {"GITHUB_ACTIONS": "true", "GITHUB_STEP_SUMMARY": str(path)}
    emit([records.stale_read()], out, env)
    assert out.getvalue().startswith("::error title=raft register")
    assert path.read_text(encoding="utf-8").startswith("before\n| run | verdict |")


def test_a_summary_that_cannot_be_written(tmp_path: Path) -> None:
    out = io.StringIO()
    emit([records.valid()], out, {"GITHUB_STEP_SUMMARY": str(tmp_path)})
    assert out.getvalue() == f"Cannot write the summary to {tmp_path}: Is a directory\n"


def test_a_long_small_run_hides_neither_the_proof_nor_the_command() -> None:
    steps = tuple(SmallStep(number, "n1 was cut off. 🙂" * 5) for number in range(1, 200))
    skew = transactions.anomaly(
        "G2-item",
        [[("r", 1, ()), ("append", 2, 1)], [("r", 2, ()), ("append", 1, 1)]],
        [(1, "rw", 1), (2, "rw", 2)],
    )
    small = Reduction(steps=steps, cause="It needs step 3.")
    report = build(replace(transactions.run(skew), repeats=Repeats(reduction=small)))
    (line,) = commands([report])
    message = unquote(line.split("::", 2)[2])
    assert 3900 < len(message.encode("utf-16-le")) // 2 <= 4096
    assert report.proof and all(words in message for words in report.proof.lines)
    assert message.count("It needs step 3.") == 1 and "  1  n1 was cut off." in message
    assert message.endswith(report.commands[0].text)
