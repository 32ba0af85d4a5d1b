"""Tests the report on transactions in a browser."""

from __future__ import annotations

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect

from tests.browser.conftest import Open
from tests.unit.reports import transactions as made
from tests.unit.reports.records import HOSTILE

pytestmark = pytest.mark.browser

OUTSIDE = """() => [...document.querySelectorAll('svg.cycle text')].filter(text => {
  const box = text.getBBox(), all = text.ownerSVGElement.viewBox.baseVal;
  return box.x < 0 || box.x + box.width > all.width || box.y + box.height > all.height;
}).map(text => text.textContent)"""


def test_the_cycle_the_script_and_the_events(open_report: Open) -> None:
    keys = [HOSTILE, *range(1, 8)]
    steps = [[("r", key, ()), ("append", keys[at - 1], 1)] for at, key in enumerate(keys)]
    ring = made.anomaly("G2-item", steps, [(at, "rw", key) for at, key in enumerate(keys, 1)])
    opened = open_report(
        made.run(ring), color_scheme="dark", permissions=["clipboard-read", "clipboard-write"]
    )
    page = opened.page
    expect(page.locator("svg.cycle .box")).to_have_count(8)
    expect(page.locator("svg.cycle .edge")).to_have_count(8)
    assert page.evaluate(OUTSIDE) == []
    page.get_by_text("Repeat it by hand: a script").click()
    page.get_by_role("button", name="Copy the script").click()
    expect(page.get_by_role("button", name="Copy the script")).to_have_text("Copied")
    assert page.evaluate("navigator.clipboard.readText()") == made.script_of(ring)
    page.locator("svg.cycle g", has_text="T3").click()
    expect(page.locator("[aria-selected=true]")).to_contain_text("read 2 → []; append 1 1")
    assert page.locator("img").count() == 0
    assert opened.messages == []
    assert Axe().run(page, context="#why").violations_count == 0
    page.set_viewport_size({"width": 390, "height": 800})
    expect(page.locator("svg.cycle")).to_be_hidden()
    page.locator(".steps.phone a", has_text="T4").click()
    expect(page.locator("[aria-selected=true]")).to_contain_text("read 3 → []; append 2 1")
