"""Gives one suite to the newest version that we can install of each cluster with a client.

    python track-record/search_newest.py             # all clusters
    python track-record/search_newest.py 'nats*'     # only these, such as nats@2.15.1

For each failed run, it prints the listed bug that the run shows, or the run's folder.
"""

from __future__ import annotations

import argparse
from dataclasses import replace
from fnmatch import fnmatch
from pathlib import Path

from harness.core.errors import HarnessError
from harness.core.units import parse_time
from published.catalogue import SYSTEMS, Bug, Version, known_bugs
from published.evidence import violations
from published.suite import search

NEWEST = {
    "systems/consul": "debian:bullseye/consul@1.8.7",
    "systems/dqlite": "debian:sid/libdqlite0@1.18.7",
    "systems/etcd": "debian:sid/etcd-server@3.5.30",
    "blind-3/nats": "debian:sid/nats-server@2.15.1",
    "systems/ovsdb": "debian:sid/openvswitch-common@4.0.0",
    "systems/pysyncobj": "pypi:pysyncobj@0.3.17",
    "systems/zookeeper": "debian:sid/libzookeeper-java@3.9.6",
}
"""The origin for each deployment, by its path in ``published/``."""


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("versions", nargs="*", default=["*"])
    parser.add_argument("--budget", type=parse_time, default="5m")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--out", type=Path, default=Path("runs/newest"))
    given = parser.parse_args()
    listed = known_bugs()
    for deployment, origin in NEWEST.items():
        folder = SYSTEMS.parent / deployment
        own = next(bug for bug in listed if bug.affected.folder == folder)
        version = replace(own.affected, origin=origin)
        if any(fnmatch(version.name, pattern) for pattern in given.versions):
            known = [bug for bug in listed if bug.system == own.system]
            _search(version, known, given.out.absolute() / version.name, given.budget, given.seed)


def _search(version: Version, known: list[Bug], out: Path, budget_s: float, seed: int) -> None:
    try:
        code = search(version, out, budget_s, seed, enough=())
    except HarnessError as error:
        print(f"{version.name}: {error}", flush=True)
        return
    print(f"{version.name}: exit code {code}", flush=True)
    for run in violations(out):
        names = ", ".join(bug.name for bug in known if run.shows(bug))
        print(f"  {names or f'not listed: {run.folder}'}", flush=True)


if __name__ == "__main__":
    main()
