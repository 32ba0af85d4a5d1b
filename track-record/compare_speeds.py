"""Measures the checker and Porcupine on the histories of ``benchmarks/checker``.

    PYTHONPATH=. python track-record/compare_speeds.py PORCUPINE

PORCUPINE is a checkout of github.com/anishathalye/porcupine. The script needs Go, the compiled
core and an idle machine. It stores nothing if a checker crashes, or if the verdicts differ.
"""

from __future__ import annotations

import argparse
import subprocess
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

import measurement
from benchmarks.checker import porcupine
from benchmarks.checker.families import families
from benchmarks.checker.measure import Measured, in_child, measure, stored
from harness.checker.search.engines import present
from harness.core.errors import UsageError
from harness.core.protocols import Limits
from measurement import BOTH, NEITHER, ONLY_PORCUPINE, ONLY_WE, Case

DECIDED = {"v", "i"}
"""The letters of ``Measured.verdicts`` for valid and invalid."""


def compare(name: str, ours: Measured | str, theirs: Measured | str) -> Case:
    if isinstance(ours, str):
        raise SystemExit(f"The harness has no result for {name}: {ours}.")
    if isinstance(theirs, str):
        raise SystemExit(f"Porcupine has no result for {name}: {theirs}.")
    if any({*pair} == DECIDED for pair in zip(ours.verdicts, theirs.verdicts, strict=True)):
        raise SystemExit(f"The checkers disagree on {name}.")
    if {*ours.verdicts} <= DECIDED:
        outcome = BOTH if {*theirs.verdicts} <= DECIDED else ONLY_WE
    else:
        outcome = ONLY_PORCUPINE if {*theirs.verdicts} <= DECIDED else NEITHER
    our_s, their_s = (round(checker.all_ms / 1000, 7) for checker in (ours, theirs))
    return Case(name, outcome, seconds=our_s, porcupine_seconds=their_s)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("porcupine", type=Path)
    parser.add_argument("--limit", type=float, default=20, help="Seconds for one history.")
    given = parser.parse_args()
    if "native" not in present():
        parser.error("The compiled core is missing. Run make native.")
    begun = measurement.begin(__file__, f"--limit {given.limit:g} PORCUPINE")
    begun = replace(begun, command=f"PYTHONPATH=. {begun.command}")
    cases, limits = [], Limits(time_s=given.limit)
    with TemporaryDirectory() as scratch:
        try:
            program = porcupine.build(given.porcupine, Path(scratch))
        except UsageError as error:
            parser.error(str(error))
        for family in families(None, given.porcupine):
            ours = in_child(measure, stored(family, Path(scratch)), "auto", limits)
            theirs = in_child(porcupine.measure, program, family, given.limit)
            cases.append(case := compare(family.name, ours, theirs))
            print(f"{case.name}: {case.seconds} s and {case.porcupine_seconds} s", flush=True)
    describe = ["git", f"--git-dir={given.porcupine}/.git", "describe", "--tags", "--always"]
    version = subprocess.run(describe, capture_output=True, text=True, check=False).stdout.strip()
    measurement.store("speeds", begun, cases, [f"Porcupine's version was {version or 'unknown'}."])


if __name__ == "__main__":
    main()
