"""Counts the defects of the store in viewstamped/ that a suite of five minutes finds.

    python track-record/count_viewstamped.py         # all defects
    python track-record/count_viewstamped.py none    # the correct store

The suite chooses the number of nodes, and is stopped at its first violation.
"""

from __future__ import annotations

import argparse
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from math import inf
from pathlib import Path

from count_seeded import first_violation

STORE = Path(__file__).absolute().with_name("viewstamped")
OPTIONS = " --index {index0} --hosts {nodes:{address}} --data {data}"


def all_defects() -> list[str]:
    command = [sys.executable, "-c", "import server; print(*server.defect_names())"]
    return subprocess.check_output(command, cwd=STORE, text=True).split()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("defects", nargs="*")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=3, help="How many suites run at a time.")
    parser.add_argument("--out", type=Path, default=Path("runs/viewstamped"))
    given = parser.parse_args()

    def search(defect: str) -> bool:
        setting = f"DEFECT={'' if defect == 'none' else defect}"
        server = shlex.join(["env", setting, sys.executable, str(STORE / "server.py")]) + OPTIONS
        return bool(
            first_violation(given.out, defect, server, STORE / "client.py", given.seed, inf)
        )

    defects = given.defects or all_defects()
    with ThreadPoolExecutor(given.jobs) as pool:
        print(f"{sum(pool.map(search, defects))} of {len(defects)} found")


if __name__ == "__main__":
    main()
