"""Tests that the views of a run agree with each other, and with what happened."""

from __future__ import annotations

import xml.etree.ElementTree as ET
from dataclasses import replace

from harness.checker.causes.durability import crashes_of_all
from harness.core.cluster.node_logs import NodeLog
from harness.core.effects import Effect, EffectSpan
from harness.core.faults import NO_DATA, Proof
from harness.core.operations import MISMATCH, Call, History, Outcome
from harness.core.results.setup import Setup
from harness.core.run import RoleSpan, RunRecord
from harness.core.verdict import Anomaly, LaneSegment
from harness.reports import build, final
from harness.reports.exports import issue
from harness.reports.model import fault_summary
from harness.reports.pages import html, timeline
from harness.reports.pages.embedded import skewed_clocks
from harness.reports.pages.events import merged_events
from harness.reports.pages.step_table import StepTable
from harness.reports.pages.svg import text_width
from harness.reports.terminal.plain import fault_line
from harness.runs.judge.adequacy import adequacy
from harness.runs.judge.verdict import ending
from tests.unit.reports import records
from tests.unit.reports.pages import data_of, page, unpacked
from tests.unit.reports.records import PLAN, STALE, ms
from tests.unit.reports.walks import walked


def with_anomaly(anomaly: Anomaly) -> RunRecord:
    record = records.stale_read()
    return replace(record, results=(replace(record.results[0], anomalies=(anomaly,)),))


def events_of(record: RunRecord, name: str) -> list[tuple[int, str]]:
    events, _ = merged_events(build(record), ())
    return [(event.at, event.text.partition(":")[0]) for event in events if event.id == name]


def test_an_earlier_sign_is_not_taken_for_the_proof() -> None:
    assert events_of(with_anomaly(STALE), "violation") == [(STALE.at_ns, "✕ Violation")]
    early = with_anomaly(replace(STALE, at_ns=ms(10_000)))
    words = "✕ First sign of the violation, which the proof confirms at 23.345 s"
    assert events_of(early, "violation") == [(ms(10_000), words)]
    assert '"violation":10.0,"confirmed":23.345' in html.render(build(early))


def test_a_fault_ends_where_its_band_ends() -> None:
    fault = replace(records.fault("P1", "partition", 1, 5, "n1 | n2"), healing_ns=ms(3600))
    assert events_of(replace(records.valid(), faults=(fault,)), "P1") == [
        (ms(1000), "Fault P1 begins"),
        (ms(3600), "Fault P1 begins to heal"),
        (ms(5000), "Fault P1 ends"),
    ]


def test_a_power_loss_without_files_can_lose_data_but_proves_nothing() -> None:
    down = EffectSpan(Effect.DOWN, PLAN.nodes, (), ms(1000), ms(5000))
    fault = records.fault("W1", "power", 1, 5, "all")
    fault = replace(fault, took_effect=Proof(False, "no files", {NO_DATA: True}), effects=(down,))
    record = replace(records.valid(), faults=(fault,), roles=())
    assert fault_summary(record) == ("1 fault", "only a kill, undone")
    assert "WAS ONLY A KILL" in fault_line(fault)
    assert [found for _, found in crashes_of_all(record)] == [fault]
    assert (
        "W1 power (all) was only a kill: no files. Keep the data in {data}"
        in adequacy(record).reasons
    )


def test_the_time_of_a_search_is_no_outage() -> None:
    faults = records.fault("K1", "kill", 1, 2, "n2"), records.fault("G1", "crash", 3, 13, "n1")
    roles = (
        RoleSpan("n2", "down", 0, ms(1000), ms(2000)),
        RoleSpan("n1", "down", 0, ms(3000), ms(13_000)),
    )
    record = replace(records.valid(), faults=faults, roles=roles)
    assert build(record).record.roles == roles
    search = replace(record, plan=replace(PLAN, searches_crashes=True))
    assert build(search).record.roles == roles[:1]
    assert events_of(search, "G1") == [(ms(3000), "Fault G1 happens")]
    assert len(events_of(search, "K1")) == 2


def test_the_time_axis_of_a_search_has_no_gap() -> None:
    record = replace(
        records.stale_read(),
        plan=replace(PLAN, searches_crashes=True),
        history=History(records.WITNESSES),
        faults=(records.fault("G1", "crash", 22, 23.005, "n1"),),
        read_logs=lambda around_ns: {"n1": NodeLog("started", [around_ns])},
    )
    report = build(record)
    starts = [call.start for call in report.record.history.operations]
    assert starts == [ms(21_912), ms(22_104), ms(22_343)]
    assert (report.violation_ns, report.record.duration_ns) == (ms(22_345), ms(59_000))
    assert report.record.read_logs
    assert report.record.read_logs(ms(22_345))["n1"].received_ns == [ms(22_345)]
    assert build(report.record).record.history == report.record.history


def test_a_program_that_only_starts_the_server_is_not_the_server() -> None:
    def system(first: str) -> str:
        spec = replace(PLAN.spec, server=f"{first} store.py")
        plan = replace(PLAN, spec=spec, versions={first: "9.1"})
        record = replace(records.stale_read(), plan=plan, setup=Setup(programs={"python3.11": ""}))
        return issue.text(build(record)).partition("The servers run: ")[2].splitlines()[0]

    assert (system("env"), system("python3")) == ("python3.11", "python3 9.1")


def test_a_legal_value_from_outside_the_proof_names_its_write() -> None:
    def texts(anomaly: Anomaly) -> list[str]:
        report = build(with_anomaly(anomaly))
        return [" ".join(" ".join(final.lines(report)).split()), html.render(report)]

    assert not any("The legal value" in text for text in texts(STALE))
    first, write, read = STALE.operations
    writer = next(call for call in records.WITNESSES if call.index == write)
    for text in texts(replace(STALE, operations=(first, read), steps=())):
        assert f"The legal value 4 was written by {writer.who}, at " in text


def test_a_slow_answer_is_no_wrong_clock() -> None:
    skew = EffectSpan(Effect.CLOCK_SKEWED, ("n1",), (), ms(1000), ms(3000))
    fault = replace(records.fault("X1", "mine", 1, 3, "n1"), effects=(skew,))
    samples = (ms(2000), ms(900)), (ms(5000), ms(-407))
    record = replace(records.valid(), faults=(fault,), clocks={"n1": samples, "n2": samples})
    assert skewed_clocks(record) == {"n1": [samples[0], (ms(5000), 0)]}
    assert "Clock offset" not in page(replace(record, faults=())).text


def test_the_table_and_the_headline_give_a_fault_one_length() -> None:
    fault = replace(records.fault("P1", "partition", 1, 9, "n1 | n2"), healing_ns=ms(3600))
    record = replace(records.valid(), faults=(fault,))
    assert build(record).faults[0].during.ok == adequacy(record).figures["ok_during"] > 0
    shown = page(record)
    assert "1.0–3.6 s, healing until 9.0 s" in shown.text
    assert data_of(shown)["faults"][0]["healing"] == 3.6


def test_a_walk_is_reproduced_by_its_steps() -> None:
    first = build(walked(records.stale_read())).commands[0]
    assert (first.label, first.text.split()[1]) == ("Reproduce this run", "replay")


def test_the_steps_show_terms_faults_and_the_nodes_at_the_violation() -> None:
    record = walked(records.stale_read())
    report = build(replace(record, faults=(*record.faults, records.FAULTS[1])))
    assert report.story
    table = StepTable.of(report, report.story)
    assert table.at_violation[1] == ("away", "cut off", "leader, term 3")
    assert table.at_violation[3] == table.near[-1].cells[3] == ("leader", "leader", "term 4")
    assert [row.faults for row in table.rows[3:6]] == [[], ["WK1.3"], ["WK1.4"]]
    assert [row.scene.step for row in table.near if row.marks] == [110, 116, 117]
    late = replace(record.faults[1], began_ns=ms(61_000))
    assert report.story.origin(late) == "after the last step"


def test_legal_values_are_in_order_and_long_lists_are_left_out() -> None:
    lists = ("?",), tuple("12345"), ("1", "10", "2")
    lane = (LaneSegment(ms(22_000 + n), ms(22_001 + n), values) for n, values in enumerate(lists))
    example = build(with_anomaly(replace(STALE, lane=(*lane,), legal=lists[2]))).counterexample
    assert example and example.legal == "1, 2 or 10"
    assert [segment.values for segment in example.lane] == [("?",), ("1", "2", "10")]


def test_no_bar_covers_the_result_before_it() -> None:
    read, (first, second, third) = Call("read", "k7"), STALE.operations
    calls = (
        records.op(first, 1, Call("write", "k7", 1), 0, 9000),
        records.op(second, 2, read, 20_000, 20_100, "a rather long value"),
        records.op(third, 2, read, 20_100.1, 20_200),
    )
    record = replace(with_anomaly(replace(STALE, lane=())), history=History(calls))
    example = build(record).counterexample
    assert example
    _, (_, label), (bar, *_) = ET.fromstring(str(timeline.draw(example, "p"))).findall("g")
    width = text_width(label.text or "", timeline.LABEL_SIZE, bold=True)
    assert float(label.attrib["x"]) + width <= float(bar.attrib["x"])


def test_a_mismatch_does_not_look_like_an_outage() -> None:
    refused = records.op(1, 1, Call("cas", "k", (1, 2)), 1, 2, outcome=Outcome.FAIL)
    calls = refused, replace(refused, index=2, error=MISMATCH)
    shown = page(replace(records.valid(), history=History(calls)))
    assert "2 failed (1 by a normal compare-and-set mismatch)" in shown.text
    assert unpacked(shown)[0]["outcome"] == [1, 3]
    assert [rates[0] for rates in data_of(shown)["buckets"]["rates"]] == [1, 1, 0]


def test_a_package_is_not_taken_for_the_docker_engine() -> None:
    record = replace(records.valid(), plan=replace(PLAN, versions={"docker": "7.2.0"}))
    assert "Docker SDK for Python 7.2.0" in page(record).text


def test_only_a_simulated_verdict_says_so() -> None:
    for record in (records.valid(), records.stale_read()):
        simulated = replace(record, plan=replace(PLAN, simulated=True))
        real = ending(record, record.results).sentence
        assert ending(simulated, record.results).sentence == f"In the simulation, {real}"
