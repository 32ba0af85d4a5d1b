"""Counts the published bugs that ``harness suite`` finds without hints.

    python track-record/count_published.py --list blind-3
    python track-record/count_published.py --list tuned --seed 1 2 3
    python track-record/count_published.py 'etcd*'    # only these versions, and stores no result

A fixed version is run only if the suite has found its bug.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from fnmatch import fnmatch
from functools import partial
from pathlib import Path
from tempfile import mkdtemp

import measurement
from harness.core.errors import HarnessError
from harness.core.programs import kept
from harness.core.units import parse_time
from harness.runs.permission import confirm_installation
from measurement import Case
from published.catalogue import Bug, Version, counted_bugs, known_bugs
from published.judge import Judge
from published.suite import search


def count(bugs: Sequence[Bug], out: Path, budget_s: float, pool: Executor, seed: int) -> list[Case]:
    """Gives one suite to each version with one of the bugs, and then to the fixed versions."""
    # In a new folder, a suite that does not start cannot inherit an earlier result.
    out.mkdir(parents=True, exist_ok=True)
    judge = Judge(known_bugs(), Path(mkdtemp(prefix=f"seed-{seed}.", dir=out.absolute())))
    fixed = {bug.fixed for bug in bugs}

    def run(version: Version) -> None:
        # The evidence of a blind list is a guess from the reports, so it must not end a suite.
        tuned = [bug for bug in bugs if bug.affected == version and bug.tuned]
        enough = [] if version in fixed else tuned
        try:
            code = search(version, judge.out / version.name, budget_s, seed, enough)
        except HarnessError as error:
            print(f"{version.name}: {error}", flush=True)
            return
        print(f"{version.name}: exit code {code}", flush=True)
        for violation in judge.unexplained(version):
            print(f"  not listed: {violation.folder}", flush=True)

    def run_all(versions: Iterable[Version]) -> None:
        due = [version for version in dict.fromkeys(versions) if judge.exit_code(version) is None]
        list(pool.map(run, due))

    run_all(bug.affected for bug in bugs)
    run_all(bug.fixed for bug in bugs if bug.fixed and judge.found_s(bug) is not None)
    return [judge.case(bug, seed) for bug in bugs]


def ask_before_installing(bugs: Sequence[Bug]) -> None:
    """Asks at the start, because a count runs for hours."""
    origins = {version.origin for bug in bugs for version in (bug.affected, bug.fixed) if version}
    missing = [it for it in sorted(origins) if it.startswith("pypi:") and not kept(it).is_dir()]
    try:
        confirm_installation(missing)
    except HarnessError as error:
        raise SystemExit(str(error)) from None


def main() -> None:
    lists = counted_bugs()
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("versions", nargs="*")
    parser.add_argument("--list", choices=lists, default="tuned")
    parser.add_argument("--budget", type=parse_time, default="5m")
    parser.add_argument("--seed", type=int, nargs="+", default=[1])
    parser.add_argument("--jobs", type=int, default=2, help="How many suites run at a time.")
    parser.add_argument("--out", type=Path, default=Path("runs/published"))
    parser.add_argument("--yes", action="store_true", help="Install from PyPI without asking.")
    given = parser.parse_args()
    bugs = [
        bug
        for bug in lists[given.list]
        if any(fnmatch(bug.affected.name, pattern) for pattern in given.versions or ["*"])
    ]
    if not bugs:
        names = ", ".join(dict.fromkeys(bug.affected.name for bug in lists[given.list]))
        parser.error(f"There is no such version. Name {names}.")
    if not given.yes:
        ask_before_installing(bugs)
    seeds = " ".join(map(str, given.seed))
    options = f"--list {given.list} --budget {given.budget:g}s --jobs {given.jobs} --seed {seeds}"
    begun = measurement.begin(__file__, options)
    # All seeds share the jobs, so that none is idle while a fixed version runs.
    with ThreadPoolExecutor(given.jobs) as suites, ThreadPoolExecutor(len(given.seed)) as counts:
        count_seed = partial(count, bugs, given.out / given.list, given.budget, suites)
        cases = [case for counted in counts.map(count_seed, given.seed) for case in counted]
    for case in cases:
        print(f"{case.name}, seed {case.seed}: {case.outcome}. {case.remark}")
    if not given.versions:
        measurement.store(given.list, begun, cases)


if __name__ == "__main__":
    main()
