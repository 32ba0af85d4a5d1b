"""Counts the seeded bugs that a user would find, who has no traces and does not know the bug.

    python track-record/count_seeded.py                  # all bugs that can change an answer
    python track-record/count_seeded.py early-ack none   # `none` is the correct server

The reference server is started through ``--server``, with an ordinary client. Each bug gets the
same ``harness suite --budget 5m``, which is stopped at the first violation or after three minutes.
The cause of that violation is compared with ``seeded/right_causes.py``. Only a count of all bugs
is stored in ``results/``.
"""

from __future__ import annotations

import argparse
import json
import shlex
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, replace
from functools import partial
from pathlib import Path
from tempfile import mkdtemp

import measurement
from harness.core.results import causes
from harness.optional.crashes.copy_search import UNREPLICATED_ANSWER, UNSYNCED_ANSWER
from harness.target.bugs import BUGS
from measurement import FOUND, MISSED, Case, without_a_find
from seeded.right_causes import RIGHT_CAUSES

SEEDED = Path(__file__).absolute().with_name("seeded")
LIMIT_S = 180
TRIAGE_S = 30
"""How long a suite may continue after its verdict, to name the cause."""
OF_SEARCHES = {
    UNREPLICATED_ANSWER.title: causes.UNREPLICATED,
    UNSYNCED_ANSWER.title: causes.NOT_ON_DISK,
    causes.NEVER_SYNCS: causes.NOT_ON_DISK,
}
"""The searches of crash states have their own names for these causes."""
LEFT_OUT = {
    "vote-forgotten": "changes no answer",
    "no-prevote": "changes no answer",
    "autocommit": "is in the built-in client",
    "forward-taken-twice": "needs a duplicated message, which TCP prevents",
    "duplicate-refused": "needs a duplicated message, which TCP prevents",
}
SERVER = (
    shlex.join(["sh", str(SEEDED / "server.sh"), sys.executable])
    + " {home} {data} --node {node} --peers {nodes:{node}={address}}"
)


@dataclass(frozen=True)
class Found:
    """The first violation of a suite. ``cause`` is the id of its cause, or empty."""

    sentence: str
    symptom: str = ""
    cause: str = ""
    is_tested: bool = False


def search(out: Path, seed: int, bug: str) -> tuple[Case, Found | None]:
    """Runs the suite, and prints its result."""
    server = SERVER + ("" if bug == "none" else f" --bug {bug}")
    case, found = first_violation(out, bug, server, SEEDED / "client.py", seed, LIMIT_S)
    if found and bug in RIGHT_CAUSES:
        case = replace(case, cause=score(bug, found))
    return case, found


def first_violation(
    out: Path, name: str, server: str, client: Path, seed: int, limit_s: float
) -> tuple[Case, Found | None]:
    """Gives a server one suite, which is stopped at its first violation or at the limit."""
    out.mkdir(parents=True, exist_ok=True)
    folder = Path(mkdtemp(prefix=f"{name}.", dir=out))
    (folder / "harness.toml").write_text(
        f"[target]\nserver = {json.dumps(server)}\n[client]\nfile = {json.dumps(str(client))}\n"
    )
    command = [sys.executable, "-m", "harness", "suite", "--budget", "5m", "--no-shrink"]
    command += ["--seed", str(seed)]
    began = time.monotonic()
    with (folder / "output.txt").open("w") as output:
        suite = subprocess.Popen(command, cwd=folder, stdout=output, stderr=output)
    while suite.poll() is None and time.monotonic() < began + limit_s and not violation(folder):
        time.sleep(1)
    found, took = violation(folder), time.monotonic() - began
    while found and not found.symptom and time.monotonic() < began + took + TRIAGE_S:
        time.sleep(1)
        found = violation(folder)
    was_running = suite.poll() is None
    suite.terminate()
    code = suite.wait()
    result = f"found: {found.sentence}" if found else f"not found (exit code {code})"
    print(f"{folder.name:40} {took:4.0f} s  {result}", flush=True)
    if found:
        return Case(name, FOUND, seconds=round(took)), found
    return Case(name, MISSED if was_running else without_a_find(code)), None


def violation(folder: Path) -> Found | None:
    """The first violation that the suite has found so far. It has a symptom after its triage."""
    for path in sorted(folder.glob("runs/*/*/verdict.json"), key=lambda path: path.parent.name):
        ending = json.loads(path.read_text())["ending"]
        if ending["exit_code"] != 1:
            continue
        if not ending.get("findings"):
            return Found(ending["sentence"])
        finding = ending["findings"][0]
        is_tested = finding["likely_cause"]["test"] is not None
        cause = (ending["cause"] or {}).get("id", "")
        cause = OF_SEARCHES.get(cause, cause)
        return Found(ending["sentence"], finding["symptom"], cause, is_tested)
    return None


def score(bug: str, found: Found) -> str:
    if bug not in RIGHT_CAUSES:
        return "not scored"
    if found.cause in RIGHT_CAUSES[bug]:
        return "right"
    if found.is_tested:
        return "wrong and called tested"
    return "wrong" if found.cause else "unknown"


def report_causes(out: Path, finds: Mapping[str, Found]) -> None:
    """Prints the cause of each find with its score, and stores both in ``causes.json``."""
    rows = {bug: asdict(found) | {"score": score(bug, found)} for bug, found in finds.items()}
    (out / "causes.json").write_text(json.dumps(rows, indent=2))
    for bug, found in finds.items():
        cause = (found.cause or "no cause") + (" (tested)" if found.is_tested else "")
        print(f"{bug:30} {score(bug, found):10} {found.symptom}: {cause}")
    scores = Counter(score(bug, found) for bug, found in finds.items() if bug in RIGHT_CAUSES)
    counts = ", ".join(f"{count} {word}" for word, count in sorted(scores.items()))
    print(f"Causes of {scores.total()} found bugs that lose or repeat a write: {counts or 'none'}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bugs", nargs="*")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=4, help="How many suites run at a time.")
    parser.add_argument("--out", type=Path, default=Path("runs/blind"))
    given = parser.parse_args()
    bugs = given.bugs or [it.name for it in BUGS if it.name not in LEFT_OUT]
    begun = measurement.begin(__file__, f"--jobs {given.jobs} --seed {given.seed}")
    with ThreadPoolExecutor(given.jobs) as pool:
        results = list(pool.map(partial(search, given.out, given.seed), bugs))
    finds = {case.name: found for case, found in results if found}
    report_causes(given.out, finds)
    print(f"{len(finds)} of {len(bugs)} found")
    if not given.bugs:
        note = (
            "The cause is scored only for bugs that lose or repeat a write. "
            "Their right causes are model-labelled."
        )
        measurement.store("seeded", begun, (case for case, _ in results), [note])


if __name__ == "__main__":
    main()
