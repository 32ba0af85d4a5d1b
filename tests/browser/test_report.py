"""Tests the report in a browser: security policy, zoom, search, themes, no JavaScript, printing."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path
from string import ascii_letters

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect

from harness.core.cluster.node_logs import NodeLog
from harness.core.operations import Call, History
from tests.browser.conftest import Open
from tests.browser.plots import WIDE, about, drag
from tests.unit.reports import records
from tests.unit.reports.counted import lost_write, passed
from tests.unit.reports.walks import walked

pytestmark = pytest.mark.browser


def test_one_request_shows_the_proof_on_the_first_screen(open_report: Open) -> None:
    opened = open_report(records.stale_read(), viewport=WIDE)
    page = opened.page
    expect(page.locator("svg.ce .bar.bad").first).to_be_visible()
    expect(page.locator("#plot-latency canvas")).to_be_visible()
    assert opened.messages == []
    assert opened.requests == [opened.address]
    for wanted in ("h1", ".verdict .commands code", "svg.ce .bar.bad", "svg.ce .held"):
        for item in page.locator(wanted).all():
            box = item.bounding_box()
            if item.is_visible():
                assert box is not None
                assert box["y"] + box["height"] <= WIDE["height"], wanted


def test_markup_in_values_has_no_effect(open_report: Open) -> None:
    opened = open_report(records.hostile(), viewport=WIDE)
    dialogs: list[str] = []
    opened.page.on("dialog", lambda dialog: dialogs.append(dialog.message))
    opened.page.locator("#search").fill("onerror")
    expect(opened.page.locator("#list mark").first).to_have_text("onerror")
    assert opened.page.locator("img").count() == 0
    assert opened.page.locator("#list > div", has_text="<img src=x").count() > 0
    assert dialogs == []
    assert opened.messages == []
    assert opened.requests == [opened.address]


def test_a_drag_on_one_plot_zooms_all(open_report: Open) -> None:
    opened = open_report(records.stale_read(), viewport=WIDE)
    page = opened.page
    assert opened.windows() == about(0, 60)
    drag(page, "#plot-latency", 0.25, 0.5)
    assert opened.windows() == about(15, 30)
    assert re.search(r"#t=1[45]\.\d{3}-(29|30)\.\d{3}$", page.url)
    drag(page, "#plot-nodes", 0.0, 0.5)
    assert opened.windows() == about(15, 22.5)
    page.locator("#plot-rate .u-over").dblclick()
    assert opened.windows() == about(0, 60)
    assert "#" not in page.url


def test_keys_and_buttons(open_report: Open) -> None:
    opened = open_report(records.stale_read(), viewport=WIDE)
    page = opened.page
    page.keyboard.press("v")
    assert opened.windows() == about(21.745, 24.245)
    page.keyboard.press("0")
    # Zooming in keeps the violation at 23.345 s in view.
    page.keyboard.press("+")
    assert opened.windows() == about(8.345, 38.345)
    page.keyboard.press("ArrowRight")
    assert opened.windows() == about(15.845, 45.845)
    page.keyboard.press("ArrowLeft")
    page.keyboard.press("-")
    assert opened.windows() == about(0, 60)
    windows = {"in": (8.345, 38.345), "all": (0, 60), "violation": (21.745, 24.245)}
    for name, window in windows.items():
        page.locator(f"[data-zoom={name}]").click()
        assert opened.windows() == about(*window)
    page.keyboard.press("/")
    page.keyboard.type("v0+")
    assert page.locator("#search").input_value() == "v0+"
    assert opened.windows() == about(21.745, 24.245)
    assert opened.messages == []


def test_a_link_contains_the_window(open_report: Open) -> None:
    opened = open_report(records.stale_read(), link="#t=21.7-24.2")
    assert opened.windows() == about(21.7, 24.2)
    expect(opened.page.locator("#window")).to_have_text("21.7 – 24.2 s")
    assert open_report(records.stale_read(), link="#t=9-1").windows() == about(0, 60)


def test_a_history_without_times_counts_events(open_report: Open) -> None:
    opened = open_report(records.untimed(), viewport=WIDE)
    assert opened.windows() == [[0, 12]]
    expect(opened.page.locator("#window")).to_have_text("events 0 – 12")
    expect(opened.page.locator("#list > div", has_text="③")).to_contain_text("event 8")
    expect(opened.page.locator("#plot-latency")).to_have_count(0)
    opened.page.keyboard.press("v")
    assert opened.windows() == [[0, 12]]
    assert opened.messages == []


@pytest.mark.parametrize("name", ["stale_read", "two_leaders", "inadequate", "environment"])
def test_accessibility(open_report: Open, name: str) -> None:
    page = open_report(getattr(records, name)(), viewport=WIDE).page
    page.locator("details").evaluate_all("all => all.forEach(item => { item.open = true; })")
    # The schemes differ only in their colours.
    of_colours = {"runOnly": ["color-contrast", "link-in-text-block"]}
    for scheme, rules in (("light", {}), ("dark", of_colours)):
        page.emulate_media(color_scheme=scheme)
        found = Axe().run(page, options={"resultTypes": ["violations"], **rules})
        assert found.violations_count == 0, found.generate_report()


def test_themes(open_report: Open) -> None:
    page = open_report(records.stale_read(), color_scheme="light").page

    def background() -> str:
        return str(page.evaluate("getComputedStyle(document.body).backgroundColor"))

    assert background() == "rgb(255, 255, 255)"
    button = page.locator("#theme")
    page.keyboard.press("t")
    expect(button).to_have_text("Theme: light")
    button.click()
    expect(button).to_have_text("Theme: dark")
    assert background() == "rgb(19, 21, 26)"
    pixel = "(() => { const c = document.querySelector('#plot-nodes canvas');"
    pixel += " const d = c.getContext('2d').getImageData(0, 0, c.width, c.height).data;"
    pixel += " const seen = new Set(); for (let i = 0; i < d.length; i += 4)"
    pixel += " if (d[i + 3] === 255) seen.add([d[i], d[i + 1], d[i + 2]].join());"
    pixel += " return seen.has('130,180,255'); })()"
    assert page.evaluate(pixel), "a leader is drawn in the dark theme's colour"


def test_without_javascript(open_report: Open) -> None:
    opened = open_report(records.stale_read(), java_script_enabled=False, viewport=WIDE)
    page = opened.page
    expect(page.locator("h1")).to_have_text(records.STALE.sentence)
    expect(page.locator("svg.ce .bar.bad").first).to_be_visible()
    expect(page.locator(".still svg")).to_have_count(3)
    expect(page.locator(".still svg").first).to_be_visible()
    expect(page.locator("#list")).to_contain_text("✕ violation")
    expect(page.get_by_text("need JavaScript")).to_be_visible()
    for control in ("#search", ".tools", "#theme", "[data-copy]"):
        expect(page.locator(control).first).not_to_be_visible()
    expect(page.get_by_text("served locally, lease valid")).to_be_visible()
    assert opened.requests == [opened.address]


def test_a_phone_shows_the_whole_proof(open_report: Open) -> None:
    page = open_report(records.stale_read(), viewport={"width": 400, "height": 860}).page
    assert page.evaluate("document.documentElement.scrollWidth") <= 400
    expect(page.locator("h1")).to_be_in_viewport()
    page.locator("#why .steps").evaluate("item => item.scrollIntoView()")
    bars = page.locator(".steps rect")
    expect(bars).to_have_count(3)
    for bar in bars.all():
        expect(bar).to_be_in_viewport(ratio=0.9)
    boxes = bars.evaluate_all("bars => bars.map(bar => bar.getBoundingClientRect().toJSON())")
    assert boxes[1]["right"] < boxes[2]["left"]


def test_on_paper(open_report: Open, tmp_path: Path) -> None:
    opened = open_report(records.stale_read(), color_scheme="dark", viewport=WIDE)
    page = opened.page
    sheets = page.pdf(format="A4")
    assert 2 <= len(re.findall(rb"/Type\s*/Page[^s]", sheets)) <= 6
    page.emulate_media(media="print")
    assert page.evaluate("getComputedStyle(document.body).backgroundColor") == "rgb(255, 255, 255)"
    expect(page.locator(".still svg").first).to_be_visible()
    expect(page.locator(".plots").last).not_to_be_visible()
    expect(page.locator(".tools")).not_to_be_visible()
    assert opened.messages == []


def test_copying_a_command(open_report: Open) -> None:
    page = open_report(records.stale_read(), viewport=WIDE).page
    button = page.get_by_role("button", name="Copy: Reproduce this run")
    button.click()
    # Scripts of a local file may not use the clipboard. Then the command is selected.
    expect(button).to_have_text(re.compile("Copied|Selected"))


def test_the_list_of_a_passed_run_opens_at_its_first_fault(open_report: Open) -> None:
    start = NodeLog("\n".join(f"starting {word}" for word in ascii_letters), [-1] * 52)
    record = replace(records.valid(), read_logs=lambda _: {"n1": start})
    page = open_report(record, viewport=WIDE).page
    top = page.locator("#list").bounding_box()
    fault = page.locator("#list > div", has_text="Fault F1 begins").bounding_box()
    assert top and fault and top["y"] - 2 <= fault["y"] < top["y"] + top["height"] - 10


def test_the_labels_of_overlapping_operations_do_not_overprint(open_report: Open) -> None:
    calls = tuple(
        records.op(number, 1, Call("write", "k", f"label {number}"), start_ms, 55_000)
        for number, start_ms in enumerate((1000, 1500, 40_000))
    )
    page = open_report(replace(records.valid(), history=History(calls)), viewport=WIDE).page
    page.evaluate("""() => {
      window.texts = [];
      CanvasRenderingContext2D.prototype.fillText = text => texts.push(text);
    }""")
    page.locator("#theme").click()
    page.evaluate("new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))")
    assert {*re.findall(r"label (\d)", " ".join(page.evaluate("texts")))} == {"0", "2"}


def test_a_passed_run_has_its_copies_on_the_first_screen(open_report: Open) -> None:
    opened = open_report(passed(), viewport=WIDE)
    expect(opened.page.locator("#plot-copies canvas")).to_be_in_viewport(ratio=0.99)
    assert opened.messages == []


def test_a_walk_that_lost_a_write_opens_at_this_write(open_report: Open) -> None:
    opened = open_report(walked(lost_write(), rounds=30), viewport=WIDE)
    page, selected = opened.page, opened.page.locator("#list [aria-selected=true]")
    expect(selected).to_contain_text("① process 5: write 4")
    page.locator("#story tr", has_text="① write 4").first.locator("a").click()
    expect(selected).to_contain_text("Step 116: ")
    found = Axe().run(page)
    assert found.violations_count == 0, found.generate_report()
    assert opened.messages == []
