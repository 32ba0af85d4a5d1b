"""Tests the HTML report: its security, its content and its size."""

from __future__ import annotations

import base64
import hashlib
import re
from dataclasses import replace
from importlib.resources import files
from pathlib import Path
from typing import Any

import pytest

from harness import reports
from harness.core.operations import Call, History, Operation, Outcome
from harness.core.results.seals import sealed
from harness.core.units import MILLISECOND, SECOND
from harness.core.verdict import Verdict
from harness.reports.figures import KEPT_LIMIT, SLOWEST, figures
from harness.reports.model import build
from harness.reports.pages import html
from harness.runs.judge.descriptions import described
from tests.unit.reports import records
from tests.unit.reports.pages import Page, data_of, page, unpacked
from tests.unit.reports.records import HOSTILE

ALL = {
    "stale_read": records.stale_read,
    "valid": records.valid,
    "unknown": records.unknown,
    "inadequate": records.inadequate,
    "two_leaders": records.two_leaders,
    "environment": records.environment,
    "foreign": records.foreign,
    "untimed": records.untimed,
    "hostile": records.hostile,
}


def rows_of(found: Page) -> Any:
    return unpacked(found)[0]


@pytest.mark.parametrize("name", ALL)
def test_the_policy_allows_only_the_scripts_of_the_page(name: str) -> None:
    found = page(ALL[name]())
    (policy,) = (
        made["content"]
        for tag, made in found.elements
        if made.get("http-equiv") == "Content-Security-Policy"
    )
    assert "unsafe" not in policy
    for tag, made, text in found.inline:
        if made.get("type") != "application/json":
            digest = base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()
            assert f"{tag}-src" in policy
            assert f"'sha256-{digest}'" in policy
    first = next(made for tag, made in found.elements if tag == "meta")
    assert first.get("http-equiv") == "Content-Security-Policy"
    for tag, made in found.elements:
        assert tag not in ("img", "iframe", "object", "embed", "base", "form")
        assert "style" not in made
        assert not [attribute for attribute in made if attribute.startswith("on")]
        assert "src" not in made
        assert made.get("href", "#").startswith(("#", "data:,"))


def test_hostile_text_stays_text_everywhere() -> None:
    text = html.render(build(records.hostile()))
    found = Page(text)
    assert text.count("<script") == text.count("</script>") == 3
    assert "\x1b" not in text
    assert "\0" not in text
    assert "\u202e" not in text
    # The page still shows it: in the headline, steps, checks, faults, table, logs and footer.
    assert found.text.count(HOSTILE) > 30
    data = data_of(found)
    assert HOSTILE in data["nodes"][0]
    assert any(HOSTILE in word for word in rows_of(found)["text"])


def test_the_first_screen_of_a_violation() -> None:
    found = page(records.stale_read())
    text = found.text
    assert "✕ BROKEN" in text
    assert records.STALE.sentence in text
    assert "Every operation takes effect at an instant" in text
    assert "Stale read: A read lacks a write that had been acknowledged before" in text
    assert 0 < text.index("The answer came from n2, which had been cut") < text.index("(a guess): ")
    assert "harness run --target raft" in text
    assert "harness check runs/" in text
    assert "harness replay" not in text.partition("Text for a bug report")[0]
    assert "③ After that, process 7 read k7 and got 3. ✕ Legal here: 4." in text
    assert "The proof needs 3 of 2,592 operations." in text
    assert "During ③, only 4 was possible." in text
    assert "F2 partition n1 n2 | n3 n4 n5 (leader was n2), 22.0–30.0 s" in text
    assert "5 faults all took effect, all undone" in text


def test_two_leaders_during_the_counterexample() -> None:
    record = records.stale_read()
    assert "Two leaders at the same time" in page(record).text
    one = replace(record, roles=tuple(span for span in record.roles if span.node != "n4"))
    assert "Two leaders at the same time" not in page(one).text


def test_other_outcomes() -> None:
    valid = page(records.valid()).text
    assert "✓ PASSED" in valid
    assert "2,589 operations, 1,258 during 5 faults" in valid
    assert "One run cannot prove correctness." in valid
    assert "1,258 of 2,589 operations were called while a fault was in force." in valid
    unknown = page(records.unknown()).text
    assert "? UNDECIDED" in unknown
    assert "k3: no answer within 60 s" in unknown
    inadequate = page(records.inadequate()).text
    assert "▲ INCONCLUSIVE" in inadequate
    assert "Fault F2 partition had no effect: no packet was dropped" in inadequate
    assert "✕ 0 packets dropped between the groups" in inadequate
    environment = page(records.environment()).text
    assert "n3 did not start: port 7000 is taken." in environment
    assert "No check was made." in environment
    assert "Nothing was recorded." in environment
    assert "harness check" not in environment
    stored = records.two_leaders()
    leaders = page(replace(stored, results=described(stored.results))).text
    assert "A term has at most one leader." in leaders
    assert "The roles of the nodes around 23.210 s" in leaders
    foreign = page(records.foreign()).text
    assert not re.search(r"\b(this run|the run|faults?|seeds?)\b", foreign)
    assert "histories/stale.edn" in foreign
    assert "line 9: an unknown field was ignored" in foreign


def test_more_violations_are_counted() -> None:
    record = records.stale_read()
    more = tuple(replace(records.STALE, sentence=f"another one, {n}") for n in range(60))
    results = (replace(record.results[0], anomalies=(records.STALE, *more)), *record.results[1:])
    text = page(replace(record, results=results)).text
    assert "60 other violations, 50 shown" in text
    assert "another one, 49" in text
    assert "another one, 50" not in text


def test_a_large_counterexample_is_a_list() -> None:
    record = records.stale_read()
    indexes = tuple(item.index for item in record.history.operations[:40])
    steps = tuple(f"Step of operation {index}." for index in indexes)
    anomaly = replace(records.STALE, operations=indexes, culprit=indexes[-1], steps=steps)
    results = (replace(record.results[0], anomalies=(anomaly,)),)
    found = page(replace(record, results=results))
    assert "All 40 operations of the counterexample" in found.text
    assert f"㊵ {steps[-1]} ✕ Legal here: 4." in found.text
    assert not [made for tag, made in found.elements if made.get("class") == "ce"]


def test_a_violation_of_one_operation_is_about_nodes() -> None:
    record = records.stale_read()
    anomaly = replace(
        records.STALE, kind="acknowledged before a majority had it", operations=(4101,),
        culprit=4101, steps=(), legal=(), lane=(),
    )  # fmt: skip
    results = (replace(record.results[1], verdict=Verdict.INVALID, anomalies=(anomaly,)),)
    ending = replace(record.ending, cause=None)
    text = page(replace(record, results=results, ending=ending)).text
    assert "What happened" in text
    assert "n2 was still leader of term 3" in text
    assert "✕ violation" in text
    assert "Why this is a violation" not in text


def test_a_history_without_times() -> None:
    found = page(records.untimed())
    text = found.text
    assert "This history has no usable times" in text
    assert "② was answered, ③ was called later" in text
    assert "event 11" in text
    assert "it can hold" in text
    assert "Latency" not in text
    assert "③ ✕ Process 7 read 3; legal here: 4." in text
    assert "0.000 s" not in text
    data = data_of(found)
    assert (data["timed"], data["duration"], data["violation"]) == (False, 12, 11)
    assert rows_of(found)["at"] == [0, 4, 8]


def test_embedded_rows_are_the_operations() -> None:
    record = records.stale_read()
    data = data_of(found := page(record))
    rows = rows_of(found)
    operations = record.history.operations
    for number, item in enumerate(operations):
        assert rows["at"][number] == round(item.start / SECOND, 6)
        end = rows["end"][number]
        assert end == (None if item.end is None else round(item.end / SECOND, 6))
        assert f"{item.words()} on {item.call.key}" in rows["text"][number]
    assert data["violation"] == 23.345
    assert rows["id"][rows["tone"].index("bad")] == 4131
    assert data["latency"] == [1.0, 1000.0]
    assert data["lanes"] is None


def test_many_processes_share_the_lane_of_their_client() -> None:
    record = records.stale_read()
    operations = tuple(
        replace(item, process=item.process + 10 * (number % 9))
        for number, item in enumerate(record.history.operations)
    )
    assert data_of(page(replace(record, history=History(operations))))["lanes"] == 10


def test_the_plotting_library_is_in_the_page() -> None:
    script = (files("harness.reports") / "assets" / html.PLOTTING).read_text(encoding="utf-8")
    text = html.render(build(records.valid()))
    assert script in text and "Leon Sorokin" in text
    # This would end the inline script.
    assert "</script" not in script.lower()


def test_write(tmp_path: Path) -> None:
    path = reports.write(records.stale_read(), tmp_path)
    assert path == tmp_path / "report.html"
    assert b"\r" not in path.read_bytes()
    assert path.read_bytes() == sealed(html.render(build(records.stale_read())))
    assert (tmp_path / "junit.xml").exists()
    assert path.stat().st_size < 250_000


def test_unencodable_text_does_not_stop_a_report(tmp_path: Path) -> None:
    broken = replace(records.foreign(), history=History(records.WITNESSES, ("\ud800 \0 \x07",)))
    assert "\\ud800 \\x00 \\x07" in reports.write(broken, tmp_path).read_text(encoding="utf-8")


def crowd(count: int) -> tuple[Operation, ...]:
    """Returns ``count`` quick writes by 50 processes within a minute."""
    calls = [Call("write", f"k{n}", n) for n in range(50)]
    step = 60 * SECOND // count
    return tuple(
        Operation(
            2 * n,
            n % 50,
            calls[n % 50],
            Outcome.OK,
            n * step,
            n * step + (n * 7919 % 9973 + 500) * 1000,
        )
        for n in range(count)
    )


@pytest.mark.soak
def test_many_operations_stay_small() -> None:
    record = records.stale_read()
    operations = crowd(200_000)
    culprit = operations[77_800].index
    anomaly = replace(records.STALE, operations=(culprit,), culprit=culprit)
    results = (replace(record.results[0], anomalies=(anomaly,)),)
    record = replace(record, history=History(operations), results=results)
    text = html.render(build(record))
    assert len(text.encode()) < 5_000_000
    found = Page(text)
    assert "Lines and counts include all 200,000 operations." in found.text
    data = data_of(found)
    rows = rows_of(found)
    assert SLOWEST <= len(rows["id"]) <= KEPT_LIMIT + SLOWEST
    widths = record.duration_ns / SECOND / len(data["buckets"]["start"])
    assert sum(data["buckets"]["rates"][0]) * widths == pytest.approx(200_000, rel=1e-3)
    assert culprit in rows["id"]


def test_plots_have_descriptions() -> None:
    found = page(records.stale_read())
    labels = [made["aria-label"] for tag, made in found.elements if made.get("class") == "plot"]
    assert len(labels) == 6
    assert "n3 was wrong by up to 2.5 s" in labels[5]
    assert "p99" in labels[1]
    # Without a plan there is no rate, so only the time of each operation counts.
    shown = figures(replace(records.stale_read(), plan=None), None, frozenset())
    assert not shown.aggregated
    assert shown.median is not None
    assert 2 * MILLISECOND < shown.median < 10 * MILLISECOND
