"""Measures how much a suite tests in its budget, optionally beside an earlier commit.

    python -m benchmarks.budget [--target etcd] [--system FOLDER] [--runtime docker]
                                [--budget 180] [--against COMMIT] [-- OPTIONS OF THE SUITES]

It prints each count for a minute of the budget and for a processor second, and the shares of the
processor time. The suites run one after the other, and need an idle machine.

Only runs that the suite has stored with a verdict count. Of these, only faults that took effect and
operations that succeeded count. Elections are the lines in which a server logs that it has become
the leader. A crash is a kill or a power loss of one server. Steps, disk errors and waits are those
of walks, and the last two count as in the checklist.
"""

from __future__ import annotations

import argparse
import json
import os
import sqlite3
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from itertools import product
from math import nan
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from benchmarks.processor_time import Account, idle_s, samples

ROOT = Path(__file__).parents[1]
COUNTS = (
    "elections",
    "crashes",
    "disk errors",
    "waits",
    "faults",
    "steps",
    "operations",
    "load in s",
)
FOLDERS = "harness", "nemesis", "reports", "target", "workloads"
ELECTION = r"became leader|^\S+ leader in term"
"""What etcd and the included Raft store log when they have won an election."""
SAMPLE_S = 0.25

# A suite deletes the runs that pass, so this script counts before. Its workers import it again.
SCRIPT = """
import json, os, re, sys
from pathlib import Path
from harness.cli import main
from harness.core.checklist import DISK_ERROR, DISK_WAIT
from harness.core.effects import Effect
from harness.core.walks import story_of, tallies_of
from harness.series import job
from harness.store import load_meta

def summary_of(record, spec, wall_s, original=job.summary_of):
    def servers(effect):
        return sum(len(span.nodes) for fault in record.faults for span in fault.spans(effect))

    def reached(row):
        return sum(tally.reached.get(row, 0) for tally in tallies_of(record.faults))

    election = re.compile(os.environb[b"BENCHMARK_ELECTION"], re.MULTILINE)
    logs = (log.read_bytes() for log in record.folder.glob("nodes/*/log.txt"))
    ends = [phase.at_ns for phase in load_meta(record.folder).phases if phase.name == "recovery"]
    counts = {
        "elections": sum(len(election.findall(log)) for log in logs),
        "crashes": servers(Effect.DOWN) - servers(Effect.SHUT_DOWN),
        "disk errors": reached(DISK_ERROR),
        "waits": reached(DISK_WAIT),
        "steps": len(story_of(record.faults)),
        "load in s": sum(ends) / 1e9,
    }
    Path(__file__).with_name(f"{spec.seed}.json").write_text(json.dumps(counts))
    return original(record, spec, wall_s)

job.summary_of = summary_of
if __name__ == "__main__":
    sys.exit(main())
"""


class Suite(NamedTuple):
    """A system, and how it is tested. Without a ``folder``, the options name a target."""

    folder: Path | None
    runtime: str
    budget_s: float
    election: str
    options: Sequence[str]


class Measured(NamedTuple):
    """``seconds`` is the processor time of each part, and ``idle`` a share of the machine."""

    counts: Mapping[str, float]
    seconds: Mapping[str, float]
    idle: float
    outcomes: str


def measure(source: Path, suite: Suite) -> Measured:
    """Runs a suite with the harness in ``source``."""
    environment = {**os.environ, "PYTHONPATH": str(source), "BENCHMARK_ELECTION": suite.election}
    with TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "suite.py").write_text(SCRIPT)
        command = [sys.executable, str(folder / "suite.py"), "suite", f"--out={folder / 'runs'}"]
        command += [f"--budget={suite.budget_s}", f"--runtime={suite.runtime}", *suite.options]
        began_s, idle_before_s = time.monotonic(), idle_s()
        with subprocess.Popen(
            command, cwd=suite.folder or folder, env=environment, stdout=sys.stderr
        ) as process:
            seconds = _follow(process, has_containers=suite.runtime == "docker")
        took_s = time.monotonic() - began_s
        if not (folder / "runs/results.sqlite").exists():
            sys.exit(f"The suite made no run, and ended with exit code {process.returncode}.")
        counts, words = _count(folder)
    outcomes = ", ".join(f"{runs} {word}" for word, runs in words.items())
    idle = (idle_s() - idle_before_s) / took_s
    return Measured(counts, seconds, idle, f"{outcomes} in {took_s:.0f} s")


def _follow(process: subprocess.Popen[bytes], *, has_containers: bool) -> Mapping[str, float]:
    account = Account(process.pid, has_containers)
    while process.returncode is None:
        account.add(samples())
        with suppress(subprocess.TimeoutExpired):
            process.wait(SAMPLE_S)
    return account.seconds


def _count(folder: Path) -> tuple[Counter[str], Counter[str]]:
    """The :data:`COUNTS` of a suite, and the number of runs with each outcome."""
    with closing(sqlite3.connect(folder / "runs/results.sqlite")) as results:
        rows = results.execute("select word, seed, faults, operations from runs").fetchall()
    counts = Counter[str]()
    for word, seed, faults, operations in rows:
        if word in ("valid", "invalid"):
            counts.update(json.loads((folder / f"{seed}.json").read_text()))
            counts.update(faults=len(faults.split()), operations=operations)
    return counts, Counter(row[0] for row in rows)


def print_table(measured: Mapping[str, Measured], budget_s: float) -> None:
    """With two commits, a third column has the ratio of the second to the first."""
    names = [*measured, "ratio"] if len(measured) > 1 else [*measured]
    width = 11 * len(names) - 1
    print(f"{'':12} {'per minute':>{width}} {'per processor second':>{width}}")
    print(f"{'':12}", *(f"{name:>10}" for name in 2 * names))
    for count in COUNTS:
        per_minute = [one.counts[count] * 60 / budget_s for one in measured.values()]
        per_second = [one.counts[count] / sum(one.seconds.values()) for one in measured.values()]
        for figures in (per_minute, per_second) if len(measured) > 1 else ():
            figures.append(figures[1] / (figures[0] or nan))
        print(f"{count:12}", *(f"{figure:10,.2f}" for figure in (*per_minute, *per_second)))
    for name, one in measured.items():
        total_s = sum(one.seconds.values())
        shares = ", ".join(f"{part} {used_s / total_s:.0%}" for part, used_s in one.seconds.items())
        print(f"{name}: {one.outcomes}, machine {one.idle:.0%} idle")
        print(f"  {total_s:.1f} processor seconds: {shares}", flush=True)


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--target", action="append", default=[], help="By default etcd and raft.")
    parser.add_argument(
        "--system",
        action="append",
        default=[],
        type=Path,
        metavar="FOLDER",
        help="A folder with the harness.toml of your own system.",
    )
    parser.add_argument("--runtime", action="append", help="By default netns.")
    parser.add_argument("--election", default=ELECTION, help="A pattern for the servers' logs.")
    parser.add_argument("--budget", type=float, default=180, help="In seconds.")
    parser.add_argument("--against", metavar="COMMIT")
    parser.add_argument("--seed", default="1")
    parser.add_argument("options", nargs="*", help="Further options of each suite.")
    return parser.parse_args()


def main() -> None:
    given = _arguments()
    systems = [*given.target, *given.system] or ["etcd", "raft"]
    # Nodes do not see the host's /tmp, and the included Raft store runs from the sources.
    (build := ROOT / "build").mkdir(exist_ok=True)
    with TemporaryDirectory(dir=build) as old:
        sources = {"now": ROOT}
        if given.against:
            archive = subprocess.check_output(["git", "archive", given.against], cwd=ROOT)
            subprocess.run(["tar", "-xC", old], input=archive, check=True)
            sources = {given.against: Path(old), **sources}
        for source in sources.values():  # With PYTHONDONTWRITEBYTECODE, each run would compile.
            code = [source / folder for folder in FOLDERS]
            subprocess.run([sys.executable, "-m", "compileall", "-q", *code], check=False)
        for system, runtime in product(systems, given.runtime or ["netns"]):
            folder = system if isinstance(system, Path) else None
            options = [f"--seed={given.seed}", *given.options]
            if folder is None:
                options.append(f"--target={system}")
            suite = Suite(folder, runtime, given.budget, given.election, options)
            measured = {name: measure(source, suite) for name, source in sources.items()}
            print(f"\n{system} ({runtime})")
            print_table(measured, given.budget)


if __name__ == "__main__":
    main()
