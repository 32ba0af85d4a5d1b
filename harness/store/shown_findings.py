"""Finds a finding by its id among the stored suites and runs."""

from __future__ import annotations

import re
from contextlib import closing, suppress
from dataclasses import dataclass
from operator import itemgetter
from pathlib import Path

from harness.core.errors import UsageError
from harness.core.plan import RunSpec
from harness.core.results.findings import Finding, doubt_as_finding
from harness.store.layout import PLAN
from harness.store.load import is_run_folder, list_runs, load_judgement, parse_plan
from harness.store.results import Results
from harness.suite_results.accepted import system_of
from harness.suite_results.campaign import Suite, SuiteFailure

NEWEST = 500
"""The number of stored runs that are read."""
STAMP = len("20270101T120000")


@dataclass(frozen=True, slots=True)
class Shown:
    """A finding of a suite or of a run. ``runs`` has it as each run has named it.

    ``tried`` has the options of each conclusive run of the suite, and ``found`` those of the runs
    that certainly had the finding. Both are empty for a single run, which tells no rate.
    """

    system: str
    finding: Finding
    runs: tuple[Finding, ...]
    found: tuple[RunSpec, ...] = ()
    tried: tuple[RunSpec, ...] = ()


def shown_findings(out: Path) -> list[Shown]:
    """The findings of the last suite and of the runs in a folder, the newest first.

    ``out`` can also be the folder of one run.
    """
    found: list[tuple[str, Shown]] = []
    with suppress(UsageError), closing(Results(out)) as results:
        if number := results.last():
            suite = results.suite(number)
            began = re.sub(r"\W", "", suite.began)[:STAMP]
            found += [(began, shown) for shown in _of_suite(suite)]
    folders = [out] if is_run_folder(out) else [run.folder for run in list_runs(out, NEWEST)]
    for folder in folders:
        with suppress(UsageError, OSError):  # A damaged run must not hide the others.
            found += [(folder.name[:STAMP], shown) for shown in _of_run(folder)]
    # The folders of a suite's runs have its time, and the suite stays before them.
    return [shown for _, shown in sorted(found, key=itemgetter(0), reverse=True)]


def _of_run(folder: Path) -> list[Shown]:
    """The findings and the doubts of a stored run."""
    judgement = load_judgement(folder)
    if judgement is None:
        return []
    findings = [*judgement.ending.findings, *map(doubt_as_finding, judgement.ending.doubts)]
    if not findings:
        return []
    system = system_of(parse_plan((folder / PLAN).read_bytes(), PLAN).spec)
    return [Shown(system, finding, (finding,)) for finding in findings]


def _of_suite(suite: Suite) -> list[Shown]:
    """The findings of a suite, and then its doubts."""
    shown = [_in_suite(suite, failure) for failure in suite.failures if failure.finding]
    for failure in suite.failures:
        if doubt := failure.doubt:
            shown.append(Shown(system_of(failure.first.spec), doubt, (doubt,)))
    return shown


def _in_suite(suite: Suite, failure: SuiteFailure) -> Shown:
    """The finding of a failure, with the options of the runs that tried it and that found it.

    A suite knows only the total of the runs without the finding. So the count for each combination
    assumes that all of them are among its runs.
    """
    assert failure.finding
    tried = tuple(
        combination.spec
        for combination in suite.combinations
        for _ in range(combination.conclusive)
    )
    failed_combinations = [suite.combinations[place] for place in failure.seen]
    runs_without = (
        sum(combination.conclusive for combination in failed_combinations) - failure.share.found
    )
    found = tuple(
        combination.spec
        for combination in failed_combinations
        for _ in range(max(1, combination.conclusive - runs_without))
    )
    return Shown(system_of(failure.first.spec), failure.finding, failure.shown, found, tried)
