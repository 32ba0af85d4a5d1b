"""Tests that the table of a walk's steps and its texts show what each node did."""

from __future__ import annotations

from dataclasses import asdict, replace
from html import unescape
from pathlib import Path

import pytest

from harness.analysis.dead_servers import deaths
from harness.analysis.rare_lines import Weight, message_of
from harness.checker.causes.servers import exits
from harness.core import findings, walks
from harness.core.effects import Effect, EffectSpan
from harness.core.run import RoleSpan, RunRecord
from harness.core.values import freeze
from harness.core.verdict import CRASHES, Anomaly, CheckResult, Verdict
from harness.reports import build
from harness.reports.exports import issue
from harness.reports.lead_up import lead_up
from harness.reports.pages import html
from harness.reports.pages.step_table import StepTable
from harness.reports.told_steps import ToldStep, told_steps
from tests.unit.reports.logs import with_logs
from tests.unit.reports.records import fault, ms, stale_read
from tests.unit.reports.walks import STEP_S, walked

LAST = 117
"""The step in which the stale read ends."""


def during(step: int, share: float = 0.25) -> float:
    return (step - 1 + share) * STEP_S


def step_of(record: RunRecord, number: int) -> ToldStep:
    return told_steps(record)[number - 1]


def table_of(record: RunRecord) -> str:
    page = html.render(build(record))
    return unescape(page.partition('<section id="story">')[2].partition("</table>")[0])


def with_figure(record: RunRecord, name: str, value: object) -> RunRecord:
    whole, *parts = record.faults
    proof = replace(whole.took_effect, figures={**whole.took_effect.figures, name: freeze(value)})
    return replace(record, faults=(replace(whole, took_effect=proof), *parts))


def votes() -> dict[float, str]:
    return {during(step): f"voted for n{step % 3 + 1} in term {step}" for step in range(1, LAST)}


def test_a_second_vote_in_a_term_stands_in_the_table_and_the_banner(tmp_path: Path) -> None:
    record = walked(with_logs(tmp_path, n2=votes() | {during(LAST): "voted for n1 in term 116"}))
    quote = "“voted for n1 in term 116”, after “voted for n3 in term 116”"
    report = build(record)
    marked = [
        str(fact) for facts in report.facts.values() for fact in facts if fact.weight > Weight.USUAL
    ]
    assert marked == [f"n2 logged {quote}"]
    assert all(
        quote in text for text in (table_of(record), issue.text(report), lead_up(report)[-1])
    )


@pytest.mark.parametrize(
    ("line", "is_marked"), [("voted for n3 in term 116", False), ("voted for n3 in term 9", True)]
)
def test_a_number_may_repeat_but_not_fall(tmp_path: Path, line: str, is_marked: bool) -> None:
    record = walked(with_logs(tmp_path, n2=votes() | {during(LAST): line}))
    (fact,) = build(record).facts[LAST - 1]
    assert (fact.weight is Weight.OUT_OF_ORDER) is is_marked


def test_a_step_has_no_dashes_and_no_traceback_that_a_fault_explains(tmp_path: Path) -> None:
    def facts(exception: str) -> tuple[str, ...]:
        lines = (
            "-" * 40,
            "Exception occurred during processing of request",
            "Traceback (most recent call last):",
            '  File "kv.py", line 3, in reply',
            exception,
            "-" * 40,
        )
        logged = {during(LAST) + number / 10_000: line for number, line in enumerate(lines)}
        record, pause = (
            walked(with_logs(tmp_path / exception[:3], n2=logged)),
            fault("P1", "pause", 23, 24, ""),
        )
        pause = replace(pause, effects=(EffectSpan(Effect.PAUSED, ("n5",), (), ms(23_000)),))
        told = step_of(replace(record, faults=(*record.faults, pause)), LAST).facts
        return tuple(fact for fact in told if " logged " in fact)

    assert facts("ConnectionResetError: [Errno 104] Connection reset by peer") == ()
    assert facts("KeyError: 7")[-1] == "n2 logged “KeyError: 7”"


def test_a_rare_line_is_chosen_among_many_usual_warnings(tmp_path: Path) -> None:
    log = {
        during(step, place / 100): f"WARN peer {name} is slow"
        for step in range(1, LAST + 1)
        for place, name in enumerate("abcdefgh", 1)
    }
    log[during(LAST, 0.1)] = "installed a snapshot"
    log[during(LAST, 0.2)] = "WARN peer a is slow"
    record = walked(with_logs(tmp_path, n1=log))
    logged = [fact for step in told_steps(record) for fact in step.facts if "logged" in fact]
    assert logged == ["n1 logged “installed a snapshot”"]
    assert logged[0] in step_of(record, LAST).facts


def test_log_lines_stay_text_and_lose_their_secrets(tmp_path: Path) -> None:
    line = "<img src=x> ``` \x1b]0;title\x07 password=sesame-4711"
    report = build(walked(with_logs(tmp_path, n1={during(LAST): line})))
    (fact,) = (fact for fact in told_steps(report)[LAST - 1].facts if "logged" in fact)
    page, text = html.render(report), issue.text(report)
    assert fact.isprintable() and "<img" in fact and "<img" not in page
    assert fact in text.partition("````text")[2]
    assert "sesame" not in page + text + fact


@pytest.mark.parametrize(
    "line",
    [
        "2027-01-04 01:14:30,625 voted term=3",
        "[2027-01-04T01:14:30.1Z] voted term=3",
        'time="2027-01-04T01:14:30+01:00" voted term=3',
        "I0104 01:14:30.625000 voted term=3",
        "01:14:30.625 voted term=3",
        '{"level":"info","ts":"2027-01-04T01:14:30Z","term":3,"msg":"voted"}',
    ],
)
def test_a_line_is_shown_without_its_time(line: str) -> None:
    assert message_of(line) == "voted term=3"


def test_the_words_around_a_time_stay_apart() -> None:
    assert message_of("raft2027/01/04 01:14:30 INFO: voted") == "raft INFO: voted"


def test_a_time_within_a_message_and_broken_json_stay() -> None:
    for line in ("the lease ends at 01:14:30", '{"msg": "cut'):
        assert message_of(line) == line


def test_the_files_of_a_step_are_named() -> None:
    changes = [
        walks.FileChanges(LAST - 2, LAST - 3, "n1", new=["snap.2"], removed=["snap.1"]),
        walks.FileChanges(LAST - 1, LAST - 4, "n2", replaced=["db", "wal"]),
    ]
    record = with_figure(walked(stale_read()), walks.FILES, [*map(asdict, changes)])
    made = "made the file snap.2, and removed the file snap.1"
    assert f"n1 {made}" in step_of(record, LAST - 2).facts and made in table_of(record)
    assert "n2 replaced the files db and wal (since step 113)" in step_of(record, LAST - 1).facts


def test_a_scene_may_have_the_fields_of_a_later_version() -> None:
    record = walked(stale_read(), rounds=1)
    scenes = walks.story_of(record.faults)
    later = with_figure(record, walks.STORY, [asdict(scene) | {"new": 1} for scene in scenes])
    assert walks.story_of(later.faults) == scenes


def test_a_term_that_may_have_ended_is_shown_only_in_its_step() -> None:
    roles = (RoleSpan("n3", "leader", 7, ms(250), ms(900), sure=False),)
    record = replace(walked(stale_read()), roles=roles)
    assert "n3 leader (last in term 7)" in step_of(record, 2).states
    assert "term" not in step_of(record, 3).states


def test_the_bug_report_has_the_steps_before_the_violation_and_no_later_ones() -> None:
    text = issue.text(build(walked(stale_read())))
    assert f"Step {LAST - 1} at" in text and f"Step {LAST} at" in text
    assert f"Step {LAST + 1} at" not in text and "Step 1 at" not in text
    assert f"[{300 - LAST} later steps]" in text


def with_exits(record: RunRecord, node: str, *times_ms: int) -> RunRecord:
    listed = [{"node": node, "at_ns": ms(at), "kind": "expected"} for at in times_ms]
    crashes = CheckResult(CRASHES, Verdict.VALID, "", figures={"exits": freeze(listed)})
    return replace(record, results=(*record.results, crashes))


def dead_after_a_power_loss() -> tuple[RunRecord, Anomaly]:
    """n1 loses its power in step 51, and exits at each start from step 52 on."""
    record = walked(stale_read())
    steps = ("n1 does not start again.", "its log ends with “the log is damaged”")
    anomaly = Anomaly(
        findings.DOES_NOT_START_AGAIN, steps[0], at_ns=ms(27_000), steps=steps, nodes=("n1",)
    )
    effects = (
        EffectSpan(Effect.DOWN, ("n1",), start_ns=ms(10_050), end_ns=ms(10_250)),
        EffectSpan(Effect.POWER_LOST, ("n1",), start_ns=ms(10_050), detail="7 bytes of wal"),
    )
    record = replace(
        record,
        faults=(*record.faults, replace(fault("P1", "power", 10.05, 10.25, ""), effects=effects)),
        results=(CheckResult("liveness", Verdict.INVALID, "", (anomaly,)),),
        history=replace(record.history, operations=()),
        roles=(RoleSpan("n1", "follower", 0, 0, ms(10_050)),),
        ending=replace(record.ending, findings=()),
    )
    return with_exits(record, "n1", 10_500, 12_000, 26_900), anomaly


def test_a_server_that_does_not_start_is_down_from_its_first_failed_start() -> None:
    record, _ = dead_after_a_power_loss()
    report = build(record)
    assert report.story and report.story.near[-1].step == 52 and report.marked_ns == ms(10_250)
    table = StepTable.of(report, report.story)
    assert {row.cells[0].words for row in table.rows[50:135]} == {"down"}
    assert table.at_violation[0].words == "down"
    assert step_of(record, 51).facts == ("n1 had a power loss that undid 7 bytes of wal",)
    assert step_of(record, 53).facts == ("n1 exited",)


def test_the_cause_of_a_failed_start_names_what_the_power_loss_undid() -> None:
    cause = exits(*dead_after_a_power_loss())
    assert cause and "the log is damaged" in cause.evidence[0]
    assert cause.evidence[1:] == ("The power loss of n1 (fault P1) undid 7 bytes of wal.",)


def test_a_server_is_not_called_dead_without_evidence() -> None:
    record = with_exits(stale_read(), "n9", 1_000)
    assert not deaths(record), "a follower need not answer"
    spans = (RoleSpan("n9", "follower", 0, ms(at), ms(at + 500)) for at in (0, 2_000))
    assert not deaths(replace(record, roles=tuple(spans)))
