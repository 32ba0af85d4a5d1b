"""Counts the defects of the store in viewstamped/ that a suite of five minutes finds.

    python track-record/count_viewstamped.py         # all defects and the correct store
    python track-record/count_viewstamped.py none    # the correct store

The suite chooses the number of nodes, and is stopped at its first violation. Only a count of all
defects is stored in ``results/``.
"""

from __future__ import annotations

import argparse
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from math import inf
from pathlib import Path

import measurement
from count_seeded import first_violation
from measurement import FOUND, INCONCLUSIVE, MISSED, NOT_RUN, Case

STORE = Path(__file__).absolute().with_name("viewstamped")
OPTIONS = " --index {index0} --hosts {nodes:{address}} --data {data}"
CONTROL = {
    MISSED: "The store passed without a defect.",
    FOUND: "**The store also failed without a defect, so these finds may be false alarms.**",
    INCONCLUSIVE: "The suite without a defect was inconclusive.",
    NOT_RUN: "The suite without a defect could not run.",
}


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

    def search(defect: str) -> Case:
        setting = f"DEFECT={'' if defect == 'none' else defect}"
        server = shlex.join(["env", setting, sys.executable, str(STORE / "server.py")]) + OPTIONS
        case, _ = first_violation(given.out, defect, server, STORE / "client.py", given.seed, inf)
        return case

    begun = measurement.begin(__file__, f"--jobs {given.jobs} --seed {given.seed}")
    with ThreadPoolExecutor(given.jobs) as pool:
        cases = list(pool.map(search, given.defects or ["none", *all_defects()]))
    if not given.defects:
        control, *cases = cases
        measurement.store("viewstamped", begun, cases, [CONTROL[control.outcome]])
    print(f"{sum(case.outcome == FOUND for case in cases)} of {len(cases)} found")


if __name__ == "__main__":
    main()
