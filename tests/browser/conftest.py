"""Fixtures that open pages in Chromium, offline.

If Chromium is missing, the tests are skipped. Under CI, they fail.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import mkdtemp
from typing import Any, Literal

import pytest
from playwright.sync_api import Browser, Error, Page, ViewportSize, expect, sync_playwright

from harness import reports
from harness.core.run import RunRecord
from tests.browser.chromium import chromium
from tests.conftest import unavailable

# The default of 5 s is too short for a busy machine.
expect.set_options(timeout=60_000)

USUAL_SIZE = ViewportSize(width=1280, height=720)


@dataclass(slots=True)
class Opened:
    """An open page with its console messages and its requests."""

    page: Page
    messages: list[str] = field(default_factory=list)
    requests: list[str] = field(default_factory=list)
    address: str = ""

    def windows(self) -> list[list[float]]:
        """Returns the time range that each plot shows, in seconds."""
        found: list[list[float]] = self.page.evaluate("report.windows()")
        return found


Open = Callable[..., Opened]


@pytest.fixture(scope="package")
def browser() -> Iterator[Browser]:
    # The scope is not the session, because Playwright keeps an event loop running in this thread.
    # Other tests could not run their own.
    path = chromium()
    with sync_playwright() as playwright:
        try:
            made = playwright.chromium.launch(
                executable_path=path, args=["--no-sandbox", "--disable-gpu"]
            )
        except Error as error:
            unavailable(f"Chromium does not start: {error.message.splitlines()[0]}")
        yield made
        made.close()


@pytest.fixture(scope="package")
def shared_page(browser: Browser) -> Iterator[Page]:
    """A new page would need a new process. Reports store nothing in the browser."""
    with browser.new_context(offline=True) as context:
        yield context.new_page()


@pytest.fixture
def open_report(browser: Browser, shared_page: Page, tmp_path: Path) -> Iterator[Open]:
    """Returns a function that writes a report and opens it offline, in place of the last one.

    The function appends its argument ``link`` to the address of the page. With ``options`` for the
    browser's context, the report gets its own page.
    """

    def opened(
        record: RunRecord,
        link: str = "",
        viewport: ViewportSize = USUAL_SIZE,
        color_scheme: Literal["light", "dark"] = "light",
        **options: Any,
    ) -> Opened:
        # At the address of the last report, the browser would only follow the link.
        path = reports.write(record, Path(mkdtemp(dir=tmp_path)))
        page = shared_page
        if options:
            page = stack.enter_context(browser.new_context(offline=True, **options)).new_page()
        page.mouse.move(0, 0)
        page.set_viewport_size(viewport)
        page.emulate_media(media="null", color_scheme=color_scheme)
        found = Opened(page, address=path.as_uri())
        for event, listener in {
            "console": lambda message: found.messages.append(message.text),
            "pageerror": lambda error: found.messages.append(str(error)),
            "request": lambda request: found.requests.append(request.url),
        }.items():
            page.on(event, listener)
            stack.callback(page.remove_listener, event, listener)
        page.goto(path.as_uri() + link)
        if options.get("java_script_enabled", True):
            # wait_for_function does not work, because the page's policy forbids evaluating strings.
            page.evaluate("report.ready")
        return found

    with ExitStack() as stack:
        yield opened
