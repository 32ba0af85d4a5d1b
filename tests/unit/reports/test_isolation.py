"""Tests how the views show isolation levels and anomalies of transactions."""

from __future__ import annotations

import json
import re
import xml.etree.ElementTree as ET
from dataclasses import replace
from pathlib import Path

import networkx as nx
import pytest

import harness
from harness import reports
from harness.checker.causes.likely import likely_cause
from harness.checker.checks.registry import TRACED
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.results import causes as ids
from harness.core.results.seals import SQL_COMMENT, sealed
from harness.core.run import RunRecord
from harness.core.verdict import Anomaly, ExitCode, Verdict
from harness.reports import build, final, steps
from harness.reports.exports import issue, junit
from harness.reports.exports.annotations import commands
from harness.reports.isolation import Proof
from harness.reports.pages import cycle, html
from harness.result import result_of
from harness.store import load_run
from tests.unit.reports import golden, records
from tests.unit.reports import transactions as made
from tests.unit.reports.transactions import SKEW

LINE = (
    "The clients asked for serializable. The database kept snapshot isolation. "
    "The check found 3 write skews."
)
REASON = "T2 comes before T1, because T2 read key 4 and missed T1's write."


def passed() -> RunRecord:
    """A run whose promise allows its write skew."""
    (result,) = SKEW.results
    assert result.strength is not None
    strength = replace(result.strength, anomaly=made.WRITE_SKEW)
    valid = replace(
        result, checker="read-committed", verdict=Verdict.VALID, anomalies=(), strength=strength
    )
    ending = replace(SKEW.ending, word="valid", exit_code=ExitCode.VALID, sentence="It passed.")
    return replace(SKEW, results=(valid,), ending=ending)


def test_the_words_of_a_transaction() -> None:
    done = (("append", 3, 7), ("r", 4, tuple(range(1000))), ("rp", made.ONE, ((2, 1),)), "odd")
    item = Operation(0, 0, Call("txn", None, done), Outcome.OK, 0, 1, done)
    assert item.words() == "append 3 7; read 4 → [… 997 998 999]; select = 1 → [[2 1]]; odd"
    assert replace(item, outcome=Outcome.INFO).words() == "append 3 7; read 4; select = 1; odd"


def test_the_console() -> None:
    golden.check("write-skew.block.txt", "\n".join(final.lines(build(SKEW))) + "\n")


def test_a_run_that_passed_shows_its_level_but_no_violation(tmp_path: Path) -> None:
    text = "\n".join(final.lines(build(passed())))
    assert LINE in " ".join(text.split()) and "comes before" not in text
    page = reports.write(passed(), tmp_path).read_text()
    assert "Why a stronger level does not hold: write skew (G2-item)" in page
    assert "Why this is a violation" not in page
    assert not (tmp_path / "anomaly.sql").exists()


def test_the_script_is_in_the_folder_and_named(tmp_path: Path) -> None:
    record = replace(SKEW, folder=tmp_path)
    reports.write(record, tmp_path)
    script = made.script_of(made.WRITE_SKEW)
    assert (tmp_path / "anomaly.sql").read_bytes() == sealed(script, SQL_COMMENT)
    assert any(it.endswith("anomaly.sql") for it in final.lines(build(record)))
    other = replace(made.run(made.READ_SKEW), folder=tmp_path)
    assert not any(it.endswith("anomaly.sql") for it in final.lines(build(other)))


def test_a_recorded_history_prints_only_a_short_script() -> None:
    short = "\n".join(final.lines(build(replace(SKEW, plan=None))))
    assert "In the file, T1 is event 1, T2 is event 2" in short and "COMMIT;" in short
    many = made.anomaly("G0", [*([("append", it, 1)] for it in range(9)), [("r", 0, (1, 1))]])
    long = "\n".join(final.lines(build(replace(made.run(many), plan=None))))
    assert "--html FILE" in long and "COMMIT;" not in long and "2 more transactions" in long


def test_all_views_have_the_same_facts() -> None:
    report, script = build(SKEW), made.script_of(made.WRITE_SKEW)
    xml = "".join(ET.fromstring(junit.render(report)).itertext())
    for text in (xml, issue.text(report), commands([report])[0]):
        assert LINE in " ".join(text.split()) and REASON in text
    assert f"  {REASON}" in steps.story(SKEW, kept=False)
    assert script in xml and "snapshot-isolation: no violation found" in xml
    assert "\nBEGIN ISOLATION LEVEL SERIALIZABLE;\n" in issue.text(report)
    data = json.loads(reports.json_line(SKEW))["checkers"]["serializable"]
    assert data["strength"]["levels"]["read-committed"] == "valid"
    first = data["anomalies"][0]
    assert first["script"] == script
    assert first["transactions"][0]["steps"] == [["r", 3, []], ["append", 4, 7]]
    assert [(it["before"], it["kind"], it["key"]) for it in first["cycle"]] == [
        (1, "rw", "3"),
        (2, "rw", "4"),
    ]


def test_the_page_has_the_levels_and_each_kind() -> None:
    page = html.render(build(SKEW))
    assert page.count('<svg class="cycle"') == 2 and '<svg class="ce"' not in page
    assert '✕ violated</span> <b class="role">asked for, promised</b>' in page
    assert "? no violation found" in page and "✓ holds" in page


def drawn(anomaly: Anomaly) -> str | None:
    return cycle.draw(Proof.of(anomaly, "serializable", made.run(anomaly)), "cycle")


def test_the_picture() -> None:
    golden.check("long-fork.svg", f"{drawn(made.LONG_FORK)}\n")


def test_a_picture_omits_steps_that_have_no_arrow() -> None:
    reads = [("r", key, ()) for key in range(30)]
    edges = [(1, "rw", 20), (2, "wr", 29)]
    picture = drawn(made.anomaly("G1c", [reads, [("append", 20, 1), ("append", 29, 1)]], edges))
    shown = re.findall(r'class="step".*?>(?:read )?(\d+|…)', picture or "")
    assert shown == [*map(str, range(8)), "…", "20", "…", "29"]
    assert drawn(made.anomaly("G0", [[("append", 1, it)] for it in range(13)])) is None


def test_the_graph_and_the_levels_of_a_result() -> None:
    for record in (SKEW, passed()):
        result = result_of(record, kept=False)
        graph = result.graph()
        assert nx.find_cycle(graph) == [(1, 2), (2, 1)]
        assert graph.nodes[1]["steps"] == made.WRITE_SKEW.transactions[0].steps
        assert (graph.edges[2, 1]["kind"], graph.edges[2, 1]["key"]) == ("rw", 4)
        assert result.levels == made.LEVELS


def test_no_level_explains_lost_data():
    for kind, is_allowed in ((made.WRITE_SKEW.kind, True), ("lost write", False)):
        report = build(made.run(replace(made.WRITE_SKEW, kind=kind), isolation="read-committed"))
        cause = likely_cause(report.record, report.anomaly)
        assert any("allows this" in words for words in cause.evidence) is is_allowed
        assert any(step.label == "Ask for serializable" for step in report.commands) is is_allowed


def test_a_level_that_allows_the_anomaly_is_its_cause() -> None:
    weak = made.run(made.WRITE_SKEW, isolation="read-committed")
    assert (
        "asked for read committed, which allows this"
        in likely_cause(weak, made.WRITE_SKEW).evidence[0]
    )
    assert likely_cause(SKEW, made.WRITE_SKEW).evidence == ()
    assert not any("The answer came from" in it for it in build(SKEW).notes)


def test_an_old_leader_is_the_cause_of_a_stale_read() -> None:
    record = made.run(made.STALE_READ, nodes=["n4", "n2"])
    write, read = record.history.operations
    late = replace(read, start=records.ms(23_300), end=records.ms(23_310))
    record = replace(record, history=History((write, late)))
    assert "n2, which had been cut off" in likely_cause(record, made.STALE_READ).evidence[0]
    assert likely_cause(record).id == ids.OLD_LEADER


@pytest.mark.slow
def test_the_rules_for_lost_data_apply_to_transactions(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("harness.result.find_needed", None)  # It would repeat the run.
    result = harness.run(
        runtime="sim",
        workload="list-append",
        bug="log-not-fsynced",
        nemesis="power:all",
        nodes=3,
        time_limit=5,
        rate=30,
        seed=1,
        out=tmp_path,
    )
    assert "durable-log" in result.story
    assert result.folder is not None
    record = load_run(result.folder)
    of_history = tuple(one for one in record.results if one.checker not in TRACED)
    without_traces = likely_cause(replace(record, traces={}, results=of_history))
    assert "lost when all nodes were powered off" in without_traces.words
    assert result.levels["serializable"] is Verdict.INVALID
    assert (result.folder / "anomaly.sql").is_file()
