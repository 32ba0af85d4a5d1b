"""Runs one counting suite, and takes its processor time and its finds."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from benchmarks.budget import SAMPLE_S
from benchmarks.processor_time import Account, samples
from finds.defects import Defect, SetUp
from finds.judge import FIND, FailedRun, judge
from finds.sides import Side
from harness.core.errors import EnvironmentFailure
from harness.core.verdict import ExitCode
from harness.store import load_run
from published.evidence import endings

KEPT = 3
"""How many folders of failed runs a suite keeps for each outcome."""
_ENDINGS = ExitCode.VALID, ExitCode.UNKNOWN, ExitCode.INADEQUATE, ExitCode.ENVIRONMENT


@dataclass(frozen=True)
class Count:
    """The result of one suite."""

    processor_s: float
    runs: int
    failed: Sequence[FailedRun]

    @property
    def finds(self) -> list[FailedRun]:
        return [run for run in self.failed if run.outcome == FIND]


@dataclass(frozen=True)
class Pair:
    """The suites of both sides for one defect and one seed."""

    set_name: str
    defect: str
    seed: int
    counts: tuple[Count, Count]


def count(defect: Defect, side: Side, options: Sequence[str], folder: Path) -> Count:
    """Raises EnvironmentFailure if the suite has crashed, or has finished no run."""
    for name in ("acts", "partial", "failed"):
        (folder / name).mkdir(parents=True)
    with defect.set_up() as set_up:
        code, processor_s = _run(set_up, side, options, folder)
    runs = endings(folder / "runs").total()
    if code not in _ENDINGS or not runs:
        raise EnvironmentFailure(
            f"The suite ended with exit code {code} after {runs} runs. Read {folder}/output.txt."
        )
    acted = defect.acted_in(folder, side)
    failed = []
    outcomes = Counter[str]()
    for path in sorted((folder / "failed").iterdir()):
        run = judge(load_run(path), defect.harms, has_acted=path.name in acted)
        failed.append(run)
        outcomes[run.outcome] += 1
        if outcomes[run.outcome] > KEPT:
            shutil.rmtree(path)
    return Count(processor_s, runs, failed)


def _run(set_up: SetUp, side: Side, options: Sequence[str], folder: Path) -> tuple[int, float]:
    """The exit code of the suite, and the processor time of all its processes."""
    command = [sys.executable, "-P", str(Path(__file__).with_name("counting_suite.py")), "suite"]
    if set_up.config:
        command.append(str(set_up.config))
    command += ["--no-shrink", f"--out={folder / 'runs'}", *options, *set_up.options, *side.options]
    paths = filter(None, (str(side.packages), set_up.environment.get("PYTHONPATH")))
    environment = {**os.environ, **set_up.environment}
    environment |= {"FINDS": str(folder), "PYTHONPATH": os.pathsep.join(paths)}
    cwd = set_up.config.parent if set_up.config else folder
    with (
        (folder / "output.txt").open("w") as output,
        subprocess.Popen(command, cwd=cwd, env=environment, stdout=output, stderr=output) as suite,
    ):
        account = Account(suite.pid)
        while suite.returncode is None:
            account.add(samples())
            with suppress(subprocess.TimeoutExpired):
                suite.wait(SAMPLE_S)
    return suite.returncode, sum(account.seconds.values())
