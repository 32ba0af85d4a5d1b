"""Counts the published bugs that ``harness suite`` finds without hints.

    python -m benchmarks.published --write      # all versions; rewrites docs/track-record.md
    python -m benchmarks.published 'etcd*'      # only these versions, such as etcd@3.4.16
    python -m benchmarks.published --list blind-2 --budget 5m

Versions that have a result in --out are run again only if they are named. A fixed version is run
only if the suite has found its bug.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatch
from pathlib import Path

from benchmarks.published.catalogue import LISTS, SYSTEMS, Version, bugs, tuned_bugs
from benchmarks.published.suite import RESULT, search
from benchmarks.published.table import Table
from harness.core.errors import HarnessError
from harness.core.units import parse_time

PAGE = Path(__file__).parents[2] / "docs" / "track-record.md"
END = "<!-- end -->"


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
    parser.add_argument("--write", action="store_true", help="Write the table into the docs.")
    given = parser.parse_args()
    is_blind = given.list != SYSTEMS.name
    listed = [*bugs(LISTS[given.list])] if is_blind else tuned_bugs()
    table = Table(listed, given.out.absolute() / given.list)
    affected = [bug.affected for bug in table.bugs]
    fixed = [bug.fixed for bug in table.bugs if bug.fixed]
    versions = dict.fromkeys([*affected, *fixed])

    def run(version: Version) -> None:
        own = [it for it in table.bugs if it.affected == version]
        # The evidence of a blind list is a guess from the reports, so it must not end a suite.
        enough = [] if is_blind or version in fixed else own
        try:
            code = search(version, table.out / version.name, given.budget, given.seed, enough)
        except HarnessError as error:
            print(f"{version.name}: {error}", flush=True)
            return
        found = ", ".join(it.name for it in own if table.found_s(it) is not None)
        print(f"{version.name}: exit code {code}, found {found or 'no listed bug'}", flush=True)
        for it in table.unexplained(version):
            print(f"  not listed: {it.folder}", flush=True)

    named = [it for pattern in given.versions for it in versions if fnmatch(it.name, pattern)]
    if given.versions and not named:
        parser.error(f"There is no such version. Name {', '.join(it.name for it in versions)}.")

    def run_all(wanted: Iterable[Version]) -> None:
        due = (one for one in wanted if named or not (table.out / one.name / RESULT).exists())
        with ThreadPoolExecutor(given.jobs) as pool:
            list(pool.map(run, dict.fromkeys(due)))

    run_all(named or affected)
    if not named:
        run_all(bug.fixed for bug in table.bugs if bug.fixed and table.found_s(bug) is not None)
    text = "\n".join(table.lines())
    if given.write:
        before, begin, rest = PAGE.read_text().partition(f"<!-- {given.list} -->")
        if not begin:
            parser.error(f"{PAGE} has no place for the table. Add <!-- {given.list} --> and {END}.")
        PAGE.write_text(f"{before}{begin}\n\n{text}\n\n{END}{rest.partition(END)[2]}")
    elif not named:
        print(text)


if __name__ == "__main__":
    main()
