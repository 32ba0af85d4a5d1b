"""Tests that the steps of a walk leave out the log lines that its faults explain."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from harness.core.effects import Effect, EffectSpan
from harness.reports import build
from tests.unit.reports.logs import with_logs
from tests.unit.reports.records import fault, ms
from tests.unit.reports.walks import walked

DOWN = EffectSpan(Effect.DOWN, ("n2",), start_ns=ms(10_000), end_ns=ms(12_000))
CUT = replace(DOWN, kind=Effect.CUT, nodes=(), links=(("n2", "n1"),))
ADDRESSES = {"n1": "10.0.0.1", "n2": "10.0.0.2", "n3": "10.0.0.23"}
REFUSED = "dial tcp 10.0.0.1:5001->10.0.0.2:80: connection refused"


def shown(folder: Path, log: dict[float, str], span: EffectSpan = DOWN) -> list[str]:
    """The lines of n1 that the steps quote."""
    record = walked(with_logs(folder, n1=log))
    injected = replace(fault("K1", "kill", 10, 12, ""), effects=(span,))
    report = build(replace(record, faults=(record.faults[0], injected), addresses=ADDRESSES))
    return [fact.words[1:-1] for facts in report.facts.values() for fact in facts if fact.is_logged]


@pytest.mark.parametrize("span", [DOWN, CUT, replace(DOWN, kind=Effect.PAUSED)])
@pytest.mark.parametrize(
    "line",
    [
        REFUSED,
        "ERROR Gegenstelle 10.0.0.2:80 antwortet nicht",
        "WARN no heartbeat from n2.global",
        "[Errno 111] Connection refused",
    ],
)
def test_a_complaint_about_an_unreachable_peer(tmp_path: Path, line: str, span: EffectSpan) -> None:
    assert shown(tmp_path, {11: line, 12.5: line}, span) == []


@pytest.mark.parametrize(
    ("second", "line"),
    [
        (5, REFUSED),
        (21, REFUSED),
        (11, "dial tcp 10.0.0.23:80: connection refused"),
        (11, "ERROR cannot write on 10.0.0.1"),
        (11, "WARN the voters are n2 and n3"),
        (11, "FATAL lost 10.0.0.2"),
        (11, "removed the member 10.0.0.2"),
        (12.1, "ERROR the log of n2 conflicts with ours"),
    ],
)
def test_any_other_line_stays(tmp_path: Path, second: float, line: str) -> None:
    assert shown(tmp_path, {second: line}) == [line]


def test_a_message_without_a_level_is_known_by_its_times(tmp_path: Path) -> None:
    during = dict.fromkeys((10.1, 10.7, 11.3), "waiting for n2")
    assert shown(tmp_path / "during", during) == []
    assert len(shown(tmp_path / "always", {3: "waiting for n2"} | during)) == 4
