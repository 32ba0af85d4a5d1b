"""Fixtures that open pages in Chromium, offline.

If Chromium is missing, the tests are skipped. Under CI, they fail.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, Error, Page, expect, sync_playwright

from harness import reports
from harness.core.run import RunRecord
from tests.browser.chromium import chromium
from tests.conftest import unavailable

# The default of 5 s is too short for a busy machine.
expect.set_options(timeout=60_000)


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


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    # The scope is not the session, because Playwright keeps an event loop running in this thread.
    # Other tests could not run their own.
    path = chromium()
    with sync_playwright() as playwright:
        try:
            made = playwright.chromium.launch(executable_path=path, args=["--no-sandbox"])
        except Error as error:
            unavailable(f"Chromium does not start: {error.message.splitlines()[0]}")
        yield made
        made.close()


@pytest.fixture
def open_report(browser: Browser, tmp_path: Path) -> Iterator[Open]:
    """Returns a function that writes a report and opens it offline.

    The function appends its argument ``link`` to the address of the page.
    """
    contexts = []

    def opened(record: RunRecord, link: str = "", **options: Any) -> Opened:
        path = reports.write(record, tmp_path)
        context = browser.new_context(offline=True, **options)
        contexts.append(context)
        page = context.new_page()
        found = Opened(page, address=path.as_uri())
        page.on("console", lambda message: found.messages.append(message.text))
        page.on("pageerror", lambda error: found.messages.append(str(error)))
        page.on("request", lambda request: found.requests.append(request.url))
        page.goto(path.as_uri() + link)
        if options.get("java_script_enabled", True):
            # wait_for_function does not work, because the page's policy forbids evaluating strings.
            page.evaluate("report.ready")
        return found

    yield opened
    for context in contexts:
        context.close()
