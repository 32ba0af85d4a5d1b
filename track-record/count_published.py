"""Counts the published bugs that ``harness suite`` finds without hints.

    python track-record/count_published.py --write    # all versions; rewrites the tables and totals
    python track-record/count_published.py 'etcd*'    # only these versions, such as etcd@3.4.16
    python track-record/count_published.py --list blind-2 --budget 5m

Versions that have a result in --out are run again only if they are named. A fixed version is run
only if the suite has found its bug.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatch
from pathlib import Path

from harness.core.errors import HarnessError
from harness.core.units import parse_time
from published import pages
from published.catalogue import LISTS, SYSTEMS, Version, bugs, tuned_bugs
from published.suite import RESULT, search
from published.table import Table


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("versions", nargs="*")
    parser.add_argument("--list", choices=LISTS, default=SYSTEMS.name, help="The bugs' folder.")
    parser.add_argument("--budget", type=parse_time, default="10m")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=1, help="How many suites run at a time.")
    parser.add_argument("--out", type=Path, default=Path("runs/published"))
    parser.add_argument("--write", action="store_true", help="Rewrite the tables and the totals.")
    given = parser.parse_args()
    if given.write and given.list not in pages.PAGES:
        parser.error(f"The list {given.list} has no page. Leave out --write to print its tables.")
    is_blind = given.list != SYSTEMS.name
    listed = [*bugs(LISTS[given.list])] if is_blind else tuned_bugs()
    table = Table(listed, given.out.absolute() / given.list)
    affected = [bug.affected for bug in table.bugs]
    fixed = [bug.fixed for bug in table.bugs if bug.fixed]
    versions = dict.fromkeys([*affected, *fixed])

    def run(version: Version) -> None:
        own = [bug for bug in table.bugs if bug.affected == version]
        # The evidence of a blind list is a guess from the reports, so it must not end a suite.
        enough = [] if is_blind or version in fixed else own
        try:
            code = search(version, table.out / version.name, given.budget, given.seed, enough)
        except HarnessError as error:
            print(f"{version.name}: {error}", flush=True)
            return
        found = ", ".join(bug.name for bug in own if table.found_s(bug) is not None)
        print(f"{version.name}: exit code {code}, found {found or 'no listed bug'}", flush=True)
        for violation in table.unexplained(version):
            print(f"  not listed: {violation.folder}", flush=True)

    named = [
        version
        for pattern in given.versions
        for version in versions
        if fnmatch(version.name, pattern)
    ]
    if given.versions and not named:
        names = ", ".join(version.name for version in versions)
        parser.error(f"There is no such version. Name {names}.")

    def run_all(wanted: Iterable[Version]) -> None:
        due = (one for one in wanted if named or not (table.out / one.name / RESULT).exists())
        with ThreadPoolExecutor(given.jobs) as pool:
            list(pool.map(run, dict.fromkeys(due)))

    run_all(named or affected)
    if not named:
        run_all(bug.fixed for bug in table.bugs if bug.fixed and table.found_s(bug) is not None)
    if given.write:
        pages.write(table, given.list)
    elif not named:
        print(table.totals(), table.tables(), sep="\n\n")


if __name__ == "__main__":
    main()
