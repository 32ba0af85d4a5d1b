"""Tests when the track record counts a published bug, and how it writes its pages."""

import json
import re
from collections import Counter
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from harness.core.plan import RunSpec
from harness.core.verdict import ExitCode
from harness.runs.plan.config import has_lists, read_run
from harness.store.results import Results
from harness.suites.campaign import Combination, RunSummary
from published import pages
from published.catalogue import LISTS, SYSTEMS, Bug, Version, bugs, tuned_bugs
from published.evidence import FILES
from published.table import UNLISTED, Table

OLD, NEW = (Version(Path("shop"), "harness.toml", f"pypi:shop@{it}", ()) for it in "12")
LOSS = Bug("shop", "loss", "", OLD, NEW, evidence={"verdict": "lost", "command": "partition"})
OTHER = replace(LOSS, affected=NEW, fixed=None, evidence={"verdict": "stale"})
BLIND_SIZES = {"blind-1": 20, "blind-2": 20, "blind-3": 10}


def store(out, verdict, code):
    with closing(Results(out, make=True)) as results:
        (number,) = results.combinations(results.begin([Combination(RunSpec())], 0, 1))
        if verdict:
            (folder := out / "a" / "b").mkdir(parents=True)
            (folder / "verdict.json").write_text(verdict)
            results.add(number, RunSummary(RunSpec(), "invalid", ExitCode.VIOLATION, ""), folder)
    (out / "result.json").write_text(json.dumps({"exit_code": code, "budget_s": 600}))


@pytest.mark.parametrize(
    ("affected", "fixed", "code", "counts"),
    [
        ("lost", "", 0, True),
        ("lost", "stale", 1, True),
        ("stale", "", 0, False),
        ("lost", "lost and stale", 1, False),
        ("lost", "crashed", 1, True),
        ("lost", "", 4, False),
    ],
)
def test_a_bug_needs_its_evidence_and_a_control_without_it(tmp_path, affected, fixed, code, counts):
    table = Table([LOSS, OTHER], tmp_path)
    store(tmp_path / OLD.name, affected, 1)
    assert not table.counts(LOSS)
    store(tmp_path / NEW.name, fixed, code)
    assert table.counts(LOSS) == counts
    assert (table.control(LOSS) == UNLISTED) == (fixed == "crashed")


@pytest.mark.parametrize("name", pages.PAGES)
def test_the_tables_go_to_their_page_and_the_totals_to_the_manual(
    tmp_path: Path, name: str
) -> None:
    page = pages.PAGES[name]
    assert (pages.ROOT / page.path).read_text().startswith(page.introduction())
    before = (pages.ROOT / pages.MANUAL).read_text()
    (tmp_path / "docs").mkdir()
    (tmp_path / "track-record").mkdir()
    (tmp_path / pages.MANUAL).write_text(before)
    store(tmp_path / OLD.name, "lost", 1)
    store(tmp_path / NEW.name, "", 0)
    reported = replace(LOSS, url="report", harm="Loses a write.")
    unreported = replace(OTHER, name="stale", confirmed_by="confirm/stale.py")

    pages.write(Table([reported, unreported], tmp_path), name, tmp_path)

    tables = (tmp_path / page.path).read_text()
    assert re.search(r"\| shop 1, \[loss\]\(report\) \| Loses a write. \| \d+ \| 2 passes ", tables)
    assert "| shop 2, [stale](published/confirm/stale.py) |  | missed |" in tables
    after = (tmp_path / pages.MANUAL).read_text()
    changed = [
        new for old, new in zip(before.splitlines(), after.splitlines(), strict=True) if new != old
    ]
    assert changed == [
        "The suite found **1 of 1** bugs, in 1 system.",
        "We ran the fixed version for 1 of them: 1 passed.",
    ]


@pytest.mark.parametrize("name", sorted(LISTS.keys() - {SYSTEMS.name}))
def test_a_blind_list_keeps_its_rules(name):
    listed = [bug for bug in bugs(LISTS[name]) if bug.url and not bug.documented]
    others = {bug.url for other in LISTS.keys() - {name} for bug in bugs(LISTS[other])}
    assert len({bug.url for bug in listed} - others) == len(listed) == BLIND_SIZES[name]
    assert max(Counter(bug.system for bug in listed).values()) <= 2


@pytest.mark.parametrize("name", LISTS)
def test_each_bug_has_a_source_and_its_suite_gets_no_hint(name):
    for bug in bugs(LISTS[name]):
        assert bug.url or (SYSTEMS.parent / bug.confirmed_by).is_file(), bug.name
        assert bug.evidence or bug.crash or bug.needs, bug.name
        assert all(
            key in (*FILES, "command") and re.compile(it) for key, it in bug.evidence.items()
        )
        config = bug.affected.folder / bug.affected.config
        hints = {"dataset", "nemesis", "rate", "seed", "intensity", "sql-variety", "time-limit"}
        options = read_run(config)
        assert not has_lists(config) and not hints & options.keys(), config
        assert options.get("workload", "app.py").endswith(".py"), config


def test_only_the_blind_bugs_that_we_have_learnt_from_are_tuned():
    moved = [bug for bug in tuned_bugs() if bug.url and bug.affected.folder.parent != SYSTEMS]
    assert moved and all(bug.tuned for bug in moved)
    versions = {version for bug in tuned_bugs() for version in (bug.affected, bug.fixed) if version}
    assert len({version.name for version in versions}) == len(versions)
