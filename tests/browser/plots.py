"""Window sizes and mouse movements for the plots of a report."""

from __future__ import annotations

from typing import Any

import pytest
from playwright.sync_api import Page

WIDE = {"width": 1240, "height": 900}


def drag(page: Page, plot: str, start: float, end: float) -> None:
    """Drags the mouse over a plot. ``start`` and ``end`` are shares of its width, from 0 to 1."""
    over = page.locator(f"{plot} .u-over")
    over.scroll_into_view_if_needed()
    box = over.bounding_box()
    assert box is not None
    y = box["y"] + box["height"] / 2
    page.mouse.move(box["x"] + box["width"] * start, y)
    page.mouse.down()
    page.mouse.move(box["x"] + box["width"] * (start + end) / 2, y)
    page.mouse.move(box["x"] + box["width"] * end, y)
    page.mouse.up()


def about(start: float, end: float) -> Any:
    return [pytest.approx([start, end], abs=0.2)] * 6
