"""Tests the plot of the probability of a violation, and the settings, in a browser."""

from __future__ import annotations

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Locator, expect

from tests.browser.conftest import Open, Opened
from tests.browser.plots import WIDE
from tests.unit.reports import explanations, records

pytestmark = pytest.mark.browser

HEIGHT_OF_THE_CURVE = """(canvas, at) => {
  const [plot] = plots, x = Math.round(plot.valToPos(at, 'x', true));
  const column = canvas.getContext('2d').getImageData(x, 0, 1, canvas.height).data;
  const wanted = colour('ok').match(/\\d+/g), near = (one, other) => Math.abs(one - other) < 20;
  for (let y = 0; y < canvas.height; y++) {
    if (column[4 * y + 3] > 200 && wanted.every((part, n) => near(part, column[4 * y + n]))) {
      return plot.posToVal(y + 0.5, 'y', true);
    }
  }
}"""


def drawn_at(opened: Opened, at_s: float) -> object:
    """The probability that the pixels of the plot show at a time."""
    found = opened.page.locator("#plot-probability canvas").evaluate(HEIGHT_OF_THE_CURVE, at_s)
    return pytest.approx(found, abs=0.03)


def edges(item: Locator) -> tuple[float, float, float, float]:
    """Left, right, top and bottom."""
    box = item.bounding_box()
    assert box is not None
    return box["x"], box["x"] + box["width"], box["y"], box["y"] + box["height"]


@pytest.mark.soak
def test_the_plot_is_above_the_nodes_and_zooms_with_them(open_report: Open) -> None:
    opened = open_report(explanations.simulated(), viewport=WIDE, color_scheme="dark")
    page = opened.page
    for wanted in ("#when", "#settings", "#command-next", "svg.ce .bar.bad"):
        expect(page.locator(wanted).first).to_be_in_viewport(ratio=1)
    curve, nodes = (edges(page.locator(f"#plot-{it} .u-over")) for it in ("probability", "nodes"))
    assert curve[:2] == nodes[:2] and 0 < nodes[2] - curve[3] < 150
    assert drawn_at(opened, 2) == 0.05
    page.get_by_role("button", name="Zoom to jump 1").click()
    assert opened.windows() == [pytest.approx([22.405, 22.415], abs=0.001)] * 7
    assert (drawn_at(opened, 22.409), drawn_at(opened, 22.411)) == (0.40, 0.96)
    page.locator(".plots .estimates summary").click()
    expect(page.get_by_role("row", name="48 of 50")).to_contain_text("n4 became leader")
    found = Axe().run(page, context="#run, header")
    assert found.violations_count == 0, found.generate_report()
    page.emulate_media(media="print")
    expect(page.locator(".still .curve")).to_be_visible()
    expect(page.get_by_role("row", name="48 of 50")).to_be_visible()
    assert [it for it in opened.messages if "getImageData" not in it] == []


def test_long_texts_fit_a_narrow_screen(open_report: Open) -> None:
    record = explanations.simulated(records.HOSTILE + "x" * 200)
    opened = open_report(record, viewport={"width": 400, "height": 860})
    opened.page.locator(".plots .estimates summary").click()
    assert opened.page.evaluate("document.documentElement.scrollWidth") <= 400
    assert opened.page.locator("img").count() == 0
    assert opened.messages == []


def test_a_flat_curve_has_no_jump(open_report: Open) -> None:
    opened = open_report(explanations.flat(), viewport=WIDE)
    assert drawn_at(opened, 10) == 1
    expect(opened.page.get_by_role("button", name="Zoom to jump")).to_have_count(0)


def test_few_estimates_without_javascript(open_report: Open) -> None:
    page = open_report(explanations.real(), java_script_enabled=False, viewport=WIDE).page
    expect(page.locator(".still .estimate")).to_have_count(3)
    expect(page.locator(".still text.flag")).to_be_visible()
    expect(page.get_by_role("row", name="5 of 6")).to_contain_text("partition F2")
    curve, nodes = (edges(page.locator(".still svg").nth(it)) for it in (0, 1))
    assert curve[:2] == nodes[:2] and curve[3] == pytest.approx(nodes[2], abs=1)
