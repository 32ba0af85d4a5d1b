"""Tests the page that lists all runs, in a browser, while a suite adds results."""

from __future__ import annotations

import re
import urllib.request
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path
from urllib.error import HTTPError

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Browser, Page, expect

from harness.core.plan import Plan, RunSpec
from harness.core.run import Ending
from harness.core.verdict import ExitCode
from harness.series.suite_outputs import write_index
from harness.store import RunFolder
from harness.store.results import Results
from harness.store.run import save_judgement
from harness.suite_results.campaign import Combination, RunSummary
from tests.cli.commands import start
from tests.support.summaries import with_finding

pytestmark = pytest.mark.browser

HOSTILE = "<img src=x onerror=alert(1)>"
LOST = "set: lost element"


@dataclass
class Served:
    address: str
    out: Path
    results: Results
    number: int

    def fail(self, seed: int, kind: str, sentence: str) -> Path:
        """Adds a failed run to the suite, and returns the folder of the run."""
        place, made = next(iter(self.results.combinations(self.number).items()))
        spec = replace(made.spec, seed=seed)
        folder = RunFolder.create(self.out, spec)
        folder.save_plan(Plan(spec, "sim", spec.node_names, (), simulated=True))
        ending = Ending("invalid", ExitCode.VIOLATION, sentence)
        save_judgement(folder.path, ending, ())
        folder.close()
        tried = RunSummary(spec, "invalid", ExitCode.VIOLATION, sentence, found_ns=1, kind=kind)
        tried = with_finding(replace(tried, symptom=kind.partition(": ")[2]))
        self.results.add(place, tried, folder.path)
        return folder.path


@pytest.fixture
def served(tmp_path: Path) -> Iterator[Served]:
    """``harness serve`` in another process, with a suite that is still running."""
    out = tmp_path / "runs"
    with closing(Results(out, make=True)) as results:
        spec = RunSpec(target=HOSTILE, workload="javascript:alert(1)", nodes=3)
        number = results.begin([Combination(spec)], 0, 5)
        process = start("serve", "--port", "0", cwd=tmp_path)
        assert process.stdout is not None
        address = re.search(r"http://\S+", process.stdout.readline())
        assert address is not None
        yield Served(address[0], out, results, number)
        process.terminate()
        process.communicate(timeout=60)
        assert process.returncode == 0


def status(address: str, **headers: str) -> int:
    try:
        with urllib.request.urlopen(urllib.request.Request(address, headers=headers)) as answer:
            return int(answer.status)
    except HTTPError as error:
        error.close()
        return error.code


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    """A page whose requests Playwright sends.

    Chromium cancels its own requests whenever another program creates a network.
    """
    with browser.new_context() as context:
        context.route("http://*/**", lambda route: route.fulfill(response=route.fetch()))
        yield context.new_page()
        context.unroute_all(behavior="ignoreErrors")


@pytest.mark.soak
def test_failures_appear_while_the_suite_runs(served: Served, page: Page) -> None:
    messages: list[str] = []
    page.on("console", lambda message: messages.append(message.text))
    page.on("dialog", lambda dialog: messages.append(dialog.message))
    page.goto(served.address)
    expect(page.get_by_role("heading", level=1)).to_have_text("No violation found")
    expect(page.get_by_text("It is still running.")).to_be_visible()
    folder = served.fail(3, LOST, f"7 additions are lost {HOSTILE}")
    expect(page.get_by_role("heading", level=1)).to_have_text(
        f"{HOSTILE}: 1 finding, in 1 of 1 run"
    )
    title = re.compile(rf"^\s*✕ {re.escape(HOSTILE)}: lost data [0-9a-f]{{7}}\s*$")
    expect(page.locator(".failure h3")).to_have_text(title)
    expect(page.locator(".failure")).to_contain_text(f"7 additions are lost {HOSTILE}")
    expect(page.locator(".failure")).to_contain_text("Symptoms: lost element (1)")
    expect(page.locator(".failure code")).to_contain_text(["--seed 3"])
    expect(page.locator("img")).to_have_count(0)
    for scheme in ("light", "dark"):
        page.emulate_media(color_scheme=scheme)
        found = Axe().run(page)
        assert found.violations_count == 0, found.generate_report()
    page.get_by_role("link", name="Open the report").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text("7 additions are lost")
    assert folder.name in page.url
    assert messages == []


@pytest.mark.parametrize("live", [False, True])
def test_the_filter_hides_other_entries(served: Served, page: Page, live: bool) -> None:
    served.fail(3, LOST, "apples are lost")
    served.fail(4, LOST, "pears are lost")
    page.goto(served.address if live else write_index(served.out).as_uri())
    page.get_by_label("Filter").fill("PEARS broken")
    expect(page.locator("#hits")).to_have_text("1 of 4 entries")
    if live:
        served.fail(2, LOST, "more pears are lost")
    expect(page.locator("tbody tr:visible")).to_have_count(2 if live else 1)
    expect(page.locator(".failure")).to_be_hidden()
    page.get_by_label("Filter").clear()
    expect(page.locator(".failure")).to_be_visible()


def test_only_the_folder_is_served_and_nothing_is_changed(served: Served) -> None:
    (served.out.parent / "secret.txt").write_text("secret")
    (served.out / "link").symlink_to(served.out.parent)
    folder = served.fail(3, LOST, "7 additions are lost")
    place = f"{served.address}{folder.parent.name.replace(':', '%3A')}/{folder.name}"
    assert status(f"{place}/plan.json") == status(f"{place}/report.html") == 200
    (folder / "plan.json").chmod(0o600)
    assert status(f"{place}/plan.json") == 404
    for path in ("%2e%2e/secret.txt", "link/secret.txt", "%2e%2e/report.html", "//etc/passwd"):
        assert status(served.address + path) == 404, path
    assert status(served.address, Host="elsewhere.example") == 400
    assert not (folder / "report.html").exists()
