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
            found += [(began, _in_suite(suite, one)) for one in suite.failures if one.finding]
            for failure in suite.failures:
                if doubt := failure.doubt:
                    found.append((began, Shown(system_of(failure.first.spec), doubt, (doubt,))))
    for folder in [out] if is_run_folder(out) else (run.folder for run in list_runs(out, NEWEST)):
        with suppress(UsageError, OSError):  # A damaged run must not hide the others.
            how = judgement.ending if (judgement := load_judgement(folder)) else None
            if how and (how.findings or how.doubts):
                system = system_of(parse_plan((folder / PLAN).read_bytes(), PLAN).spec)
                for one in (*how.findings, *map(doubt_as_finding, how.doubts)):
                    found.append((folder.name[:STAMP], Shown(system, one, (one,))))
    # The folders of a suite's runs have its time, and the suite stays before them.
    return [shown for _, shown in sorted(found, key=itemgetter(0), reverse=True)]


def _in_suite(suite: Suite, failure: SuiteFailure) -> Shown:
    assert failure.finding
    tried = tuple(made.spec for made in suite.combinations for _ in range(made.conclusive))
    seen = [suite.combinations[place] for place in failure.seen]
    without = sum(made.conclusive for made in seen) - failure.share.found
    found = tuple(made.spec for made in seen for _ in range(max(1, made.conclusive - without)))
    return Shown(system_of(failure.first.spec), failure.finding, failure.shown, found, tried)
