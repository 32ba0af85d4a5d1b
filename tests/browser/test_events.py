"""Tests the list of events in a browser: its order, search, filters, links and keys."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from harness.core.verdict import Moment
from tests.browser.conftest import Open
from tests.browser.plots import WIDE, about, drag
from tests.unit.reports import records
from tests.unit.reports.logs import with_logs

pytestmark = pytest.mark.browser
ROWS, SELECTED = "#list > div", "[aria-selected=true]"


@pytest.fixture
def page(open_report: Open, tmp_path: Path) -> Iterator[Page]:
    run = with_logs(
        tmp_path,
        n1={tick / 10: f"tick {tick}" for tick in range(600)},
        n2={-1: "starting", 23.344: "\x1b[1;32mlease\x1b[0m is välid (a+b) \x1b]0;x", 61: "bye"},
        n4={22.5: "00:00:55 WARN lease taken over"},
    )
    opened = open_report(run, viewport=WIDE)
    yield opened.page
    assert opened.messages == []


def test_the_list_opens_at_the_violation(page):
    assert page.evaluate("scrollY") == 0
    page.get_by_role("link", name="Events and logs").click()
    expect(page.locator(SELECTED)).to_contain_text("✕ Violation")
    expect(page.locator(ROWS, has_text="lease is välid")).to_be_in_viewport()
    expect(page.locator(ROWS)).to_contain_text(
        ["Fault F2 begins", "n4 is leader", "taken over", "③ process 7", "välid", "Fault F2 ends"]
    )
    expect(page.locator("#list span.good", has_text="lease")).to_have_text("lease")
    expect(page.locator(ROWS, has_text="välid")).to_contain_text("(a+b) \\x1b]0;x")


def test_an_unusual_line_at_the_top_leads_to_its_event(page):
    clue = page.locator("#clues a", has_text="taken over")
    expect(clue).to_be_in_viewport()
    clue.press("Enter")
    expect(page.locator(SELECTED)).to_contain_text("taken over")
    expect(page.locator(SELECTED)).to_be_in_viewport()


def test_search(page):
    counts = {"LEASE": 2, "lease -taken": 1, "lease n4": 1, '"lease is"': 1, '"is lease"': 0}
    counts |= {"(a+b": 1, "32m": 0, "tick 12": 1, "k7 process 7 ③": 1, "unknown": 47}
    for words, count in counts.items():
        page.locator("#search").fill(words)
        expect(page.locator("#hits"), words).to_have_text(f"{count} shown")
        expect(page.locator(ROWS)).to_have_count(count)
    expect(page.locator("#list mark").first).to_have_text("unknown")


def test_a_match_stays_selected_after_the_search(page):
    page.locator("#search").fill("tick 555")
    page.locator(ROWS).click()
    page.locator("#search").fill("")
    expect(page.locator(SELECTED)).to_contain_text("tick 555")
    expect(page.locator(SELECTED)).to_be_in_viewport()
    expect(page.get_by_role("checkbox", name="repeats")).not_to_be_checked()


def test_filters_by_node_and_kind(page):
    page.get_by_role("checkbox", name="n2").uncheck()
    expect(page.locator(ROWS, has_text="lease")).to_contain_text(["taken over"])
    page.get_by_role("checkbox", name="warnings 1").uncheck()
    expect(page.locator(ROWS, has_text="lease")).to_have_count(0)
    expect(page.locator(ROWS, has_text="Fault F2")).to_have_count(2)


def test_the_list_follows_the_zoom(page):
    page.locator("#search").fill("tick")
    drag(page, "#plot-nodes", 0.5, 0.6)
    start, end = page.evaluate("report.windows()")[0]
    ticks = [f"tick {tick}" for tick in range(600) if start <= tick / 10 <= end]
    expect(page.locator(ROWS).first).to_contain_text(ticks[0])
    hits = f"{len(ticks)} shown, {600 - len(ticks)} outside the zoom"
    expect(page.locator("#hits")).to_have_text(hits)


def test_a_link_undoes_the_filters_that_hide_its_event(page):
    for link, words in (
        (".steps .bad a", "Called at 23.343 s, answered at 23.345 s after 2 ms."),
        ("svg.ce g .bar", "①"),
        ("#faults [data-event=F2]", records.FAULTS[1].took_effect.words),
    ):
        drag(page, "#plot-nodes", 0.8, 0.9)
        page.get_by_role("checkbox", name="n2").uncheck()
        page.locator("#search").fill("tick")
        page.locator(link).first.click(force=True)
        expect(page.locator(SELECTED)).to_contain_text(words)
        expect(page.locator(SELECTED)).to_be_in_viewport()


def test_a_click_on_a_plot_selects_what_it_hits(page):
    def click(plot: str, second: float, height: float) -> None:
        over, (start, end) = page.locator(f"{plot} .u-over"), page.evaluate("report.windows()")[0]
        box, share = over.bounding_box(), (second - start) / (end - start)
        over.click(position={"x": box["width"] * share, "y": box["height"] * height})

    click("#plot-nodes", 26, 0.05)
    expect(page.locator(SELECTED)).to_contain_text("Fault F2 begins")
    click("#plot-rate", 49.9, 0.5)
    expect(page.locator(SELECTED)).to_contain_text("50.000 s")
    page.keyboard.press("v")
    page.locator("#processes summary").click()
    click("#plot-processes", 23.344, 0.74)
    expect(page.locator(SELECTED)).to_contain_text("③ process 7")
    page.keyboard.press("v")
    click("#plot-latency", 23.343, 0.906)
    expect(page.locator(SELECTED)).to_contain_text("③ process 7")


def test_the_keyboard_reaches_everything(page):
    def press(key: str, words: str) -> None:
        page.keyboard.press(key)
        expect(page.locator(SELECTED)).to_contain_text(words)
        expect(page.locator(SELECTED)).to_be_in_viewport()

    press("v", "✕ Violation")
    press("0", "✕ Violation")
    press("End", "bye")
    press("ArrowDown", "bye")
    press("Home", "starting")
    page.keyboard.type("/tick\n")
    press("ArrowDown", "tick 0")
    press("PageDown", "tick 10")
    press("End", "tick 599")
    press("PageUp", "tick 589")
    press("ArrowUp", "tick 588")
    press("z", "tick 588")
    assert page.evaluate("report.windows()") == about(58.6, 59)
    row = page.locator(SELECTED).get_attribute("id")
    expect(page.locator("#list")).to_have_attribute("aria-activedescendant", row)


def test_scrolling_reaches_every_row_with_few_elements(page):
    page.locator("#search").fill("tick")
    seen = set()
    for step in (*[-900] * 10, *[900] * 20):
        page.locator("#list").evaluate(
            "(list, step) => { list.scrollTop += step; list.dispatchEvent(new Event('scroll')); }",
            step,
        )
        rows = page.locator(ROWS).all_inner_texts()
        assert len(rows) <= 120
        seen.update(rows)
    assert len(seen) == 600


def test_a_run_that_did_not_start_shows_its_logs(open_report):
    opened = open_report(replace(records.environment(), logs={"n3": "port taken"}))
    opened.page.keyboard.type("z0/")
    expect(opened.page.locator(ROWS)).to_contain_text(["port taken"])
    assert opened.messages == []


def test_a_step_inside_the_nodes_leads_to_its_time(open_report):
    run, moments = records.two_leaders(), (Moment("n4", records.ms(22_410)),)
    results = tuple(
        replace(result, anomalies=tuple(replace(one, moments=moments) for one in result.anomalies))
        for result in run.results
    )
    page = open_report(replace(run, results=results)).page
    page.get_by_role("link", name="n4 became leader").click()
    expect(page.locator(SELECTED)).to_contain_text("n4 is leader in term 4")


def test_a_wide_screen_has_the_events_beside_the_plots_and_the_proof_in_the_zoom(open_report):
    run = records.stale_read()
    early = replace(run.results[0], anomalies=(replace(records.STALE, at_ns=records.ms(10_000)),))
    opened = open_report(replace(run, results=(early,)), viewport=WIDE)
    opened.page.keyboard.press("v")
    assert opened.windows() == about(8.4, 24.245)
    expect(opened.page.locator(SELECTED)).to_contain_text("First sign")
    for part in (SELECTED, "#plot-nodes", "#plot-latency"):
        expect(opened.page.locator(part)).to_be_in_viewport()
    assert opened.page.evaluate("document.documentElement.scrollWidth") <= WIDE["width"]


def test_without_a_violation_the_list_opens_at_the_first_fault(open_report):
    run = replace(records.valid(), logs={"n1": "\n".join(f"start {'x' * n}" for n in range(99))})
    page = open_report(run, viewport=WIDE).page
    page.get_by_role("link", name="Events and logs").click()
    expect(page.locator(ROWS, has_text="Fault F1 begins")).to_be_in_viewport()
