"""A page about all runs in a folder: violations, when they began, and commands to repeat them."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

from harness.core.findings import Severity, kind_of
from harness.core.results.outcome import ACCEPTED, FAILED_TO_RUN, RunOutcome
from harness.core.run import Listed
from harness.core.units import show_ms
from harness.core.verdict import LEVELS, Verdict
from harness.reports import reduction
from harness.reports.exports import suites
from harness.reports.exports.brief import ANSWER, Brief
from harness.reports.pages import outages
from harness.reports.pages.html import page
from harness.reports.words import count, counted
from harness.suite_results.campaign import Promise, Suite, SuiteFailure
from harness.suite_results.figures import SHORTEST_NS

NEWEST = 200
"""The maximum number of runs in the list."""

STAMP = len("20270101T120000")
"""The name of a run's folder begins with its time."""

BROKEN = RunOutcome.BROKEN.word

FILTER = r"""
const field = document.querySelector('#filter');
function filter(page) {
  const words = field.value.toLowerCase().split(/\s+/);
  const all = [...page.querySelectorAll('article, tbody tr')];
  for (const row of all) row.hidden = !words.every(w => row.textContent.toLowerCase().includes(w));
  const shown = all.filter(row => !row.hidden).length;
  document.querySelector('#hits').textContent = field.value && `${shown} of ${all.length} entries`;
}
field.addEventListener('input', () => filter(document));
field.closest('[hidden]').hidden = false;
"""
"""A script that shows only the entries with all words of the search field."""

LIVE = """
const main = document.querySelector('main');
setInterval(async () => {
  // Does not update while the reader has something focused or selected.
  if (main.contains(document.activeElement) || !getSelection().isCollapsed) return;
  const answer = await fetch(location.href).catch(() => null);
  document.querySelector('#lost').hidden = Boolean(answer?.ok);
  if (!answer?.ok) return;
  const page = new DOMParser().parseFromString(await answer.text(), 'text/html');
  filter(page);
  const fresh = page.querySelector('main');
  if (fresh.innerHTML !== main.innerHTML) main.innerHTML = fresh.innerHTML;
}, 2000);
"""
"""A script that updates the content of the page every two seconds."""


@dataclass(frozen=True, slots=True)
class Index:
    """The content of the page: the runs, newest first, and the last suite if there is one.

    ``suite_running`` means that the suite has not ended yet.
    """

    runs: Sequence[Listed]
    brief: Brief | None = None
    suite_running: bool = False


def render(index: Index, base: Path, *, live: bool = False) -> str:
    """The page as HTML.

    Links are relative to the folder ``base``. With ``live``, the page updates itself.
    """
    runs = [_row(it, base, live=live) for it in index.runs]
    brief = index.brief
    suite = brief.suite if brief else None
    all_failures = suite.failures if suite else ()
    violations = suites.violations(suite) if suite else []
    unclear = [failure for failure in all_failures if not suites.is_failure(failure)]
    # Runs from before the suite have tested other code, or other accepted findings.
    began = re.sub(r"\W", "", suite.began)[:STAMP] if suite else ""
    later_broken = sum(run.word == BROKEN and run.folder.name[:STAMP] > began for run in index.runs)
    tone = brief.outcome.tone if brief else "good" if runs else "warn"
    return page(
        "index.html.j2",
        [FILTER + LIVE if live else FILTER],
        live=live,
        suites=suites,
        suite=suite,
        brief=brief,
        answer=ANSWER,
        outages=outages.rows(suite, base) if suite else (),
        shortest=show_ms(SHORTEST_NS),
        anchor=lambda failure: f"finding-{all_failures.index(failure) + 1}",
        reduction=reduction,
        sections={
            "Findings": [*filter(suites.is_failure, all_failures)],
            "Without a verdict": unclear,
        },
        broken=BROKEN,
        refuted=_refuted(suite, violations) if suite else (),
        suite_running=index.suite_running,
        headline=_headline(violations, later_broken, index.runs, brief),
        tone="bad" if violations or later_broken else tone,
        runs=[it for it in runs if it["word"] != "running"],
        running=[it for it in runs if it["word"] == "running"],
        began=began,
        newest=NEWEST,
        base=base,
        link=lambda example: quote(
            suites.file_in(example, base) or f"{example.folder}/report.html"
        ),
    )


def _refuted(suite: Suite, failures: Sequence[SuiteFailure]) -> list[Promise]:
    """The levels whose own check has passed, although another check has found wrong data."""
    systems = {
        failure.system
        for failure in failures
        if any(kind_of(kind).severity <= Severity.OLD for kind in failure.symptoms)
    }
    return [
        promise
        for promise in suite.promises
        if promise.check in LEVELS and promise.system in systems
        if promise.word == Verdict.VALID.value
    ]


def _headline(
    failures: Sequence[SuiteFailure], broken: int, runs: Sequence[Listed], brief: Brief | None
) -> str:
    """The worst news of the page. ``broken`` counts the runs with a violation after the suite."""
    suite = brief.suite if brief else None
    if suite and failures:
        systems = sorted({it.system for it in failures})
        failed = count(sum(it.words.get(BROKEN, 0) for it in suite.combinations))
        done = counted(sum(it.done for it in suite.combinations), "run")
        return f"{', '.join(systems)}: {counted(len(failures), 'finding')}, in {failed} of {done}"
    if broken:
        return f"{counted(broken, 'run')}{' after the suite' if suite else ''} found a violation"
    if suite and suites.doubts(suite):
        return f"The suite is undecided: {counted(len(suites.doubts(suite)), 'open doubt')}"
    if brief and brief.outcome in FAILED_TO_RUN:
        return "Some runs could not be made" if brief.suite.conclusive else "Nothing was tested"
    if brief and brief.outcome is RunOutcome.INCONCLUSIVE:
        return "The suite is inconclusive"
    has_accepted = suite.accepted if suite else any(run.word == ACCEPTED for run in runs)
    if has_accepted:
        return "No violation found, except accepted findings"
    return "No violation found" if suite or runs else "No runs yet"


def _row(it: Listed, base: Path, *, live: bool) -> dict[str, str]:
    """The texts of a run in the list, and the link to its report.

    A live page always has the link, because its server creates missing reports.
    """
    place = os.path.relpath(it.folder, base)
    there = live or (it.folder / "report.html").is_file()
    link = f"{quote(place)}/report.html" if there else ""
    stamp = re.match(r"(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)", it.folder.name)
    when = "{}-{}-{} {}:{}".format(*stamp.groups()) if stamp else ""
    texts = {"word": it.word, "when": when, "sentence": it.sentence, "name": place}
    return texts | {"link": link, "stamp": it.folder.name[:STAMP]}
