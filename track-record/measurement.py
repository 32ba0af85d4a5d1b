"""The files in ``results/``. Each has one measurement: its commit, its command and its cases."""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from harness import __version__
from harness.core.platforms import is_linux
from harness.core.util.processors import cores
from harness.core.verdict import ExitCode

ROOT = Path(__file__).absolute().parents[1]
RESULTS = ROOT / "track-record" / "results"

FOUND, MISSED, INCONCLUSIVE, NOT_RUN = "found", "missed", "inconclusive", "could not run"
PASSED, REAL_BUG, UNEXPLAINED = "passed", "showed only real bugs", "had an unexplained violation"
BOTH, ONLY_WE, ONLY_PORCUPINE, NEITHER = "both", "only the harness", "only Porcupine", "neither"
"""Which checkers decided a family of histories within the limits."""


@dataclass(frozen=True)
class Case:
    """The outcome of one suite for one bug or system, or that of one family of histories.

    Attributes:
        name: empty if only the number of these cases is known.
        count: the number of equal cases that this one stands for.
        seconds: the time until the bug showed, or the time of the check.
        cause: whether the verdict named the right cause.
    """

    name: str
    outcome: str
    count: int = 1
    seed: int | None = None
    seconds: float | None = None
    porcupine_seconds: float | None = None
    cause: str = ""
    remark: str = ""


@dataclass(frozen=True)
class Measurement:
    """The content of a file. ``commit`` is None if it was not recorded."""

    version: str
    commit: str | None
    command: str
    machine: str
    notes: Sequence[str] = ()
    cases: Sequence[Case] = ()


def begin(script: str, options: str) -> Measurement:
    """Describes a measurement before it starts, because the checkout may move on meanwhile."""
    commit = _git("rev-parse", "--short=8", "HEAD")
    if _git("status", "--porcelain", "--", ":!*.md", ":!track-record/results"):
        commit += "-modified"
    processors = Path("/proc/cpuinfo").read_text() if is_linux() else ""
    model = re.search(r"model name\s*: (.*)", processors)
    machine = f"{cores()} cores ({model[1] if model else os.uname().machine})"
    command = f"python track-record/{Path(script).name} {options}"
    return Measurement(f"version {__version__}", commit, command, machine)


def _git(*arguments: str) -> str:
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True).strip()


def store(part: str, begun: Measurement, cases: Iterable[Case], notes: Sequence[str] = ()) -> None:
    """Replaces the file of a part, unless none of its cases could run."""
    measured = replace(begun, cases=[*cases], notes=notes)
    if all(case.outcome == NOT_RUN for case in measured.cases):
        raise SystemExit(f"No case of {part} could run, so its stored result stays.")
    defaults = asdict(Case("", ""))
    content = asdict(measured)
    content["cases"] = [
        {key: value for key, value in case.items() if key == "name" or value != defaults[key]}
        for case in content["cases"]
    ]
    (RESULTS / f"{part}.json").write_text(json.dumps(content, indent=1, ensure_ascii=False) + "\n")


def load(part: str) -> Measurement | None:
    path = RESULTS / f"{part}.json"
    if not path.exists():
        return None
    content = json.loads(path.read_text())
    content["cases"] = [Case(**case) for case in content["cases"]]
    return Measurement(**content)


def without_a_find(exit_code: int | None) -> str:
    """The outcome of a suite that has ended without showing its bug."""
    if exit_code in (ExitCode.VALID, ExitCode.VIOLATION):
        return MISSED
    return INCONCLUSIVE if exit_code in (ExitCode.UNKNOWN, ExitCode.INADEQUATE) else NOT_RUN
