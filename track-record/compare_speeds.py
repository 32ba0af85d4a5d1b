"""Measures the checker and Porcupine on the histories of ``benchmarks/checker``.

    PYTHONPATH=. python track-record/compare_speeds.py --seed 1 2 3 --porcupine COMMAND

``python -m benchmarks.checker --help`` describes the program. The script needs an idle machine. It
stores nothing if a checker crashes or has a wrong verdict.
"""

from __future__ import annotations

import argparse
from dataclasses import replace
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory

import measurement
from benchmarks.checker import table
from benchmarks.checker.__main__ import program
from benchmarks.checker.families import FAMILIES, Sample
from benchmarks.checker.measure import PEERS, PORCUPINE
from benchmarks.checker.rows import SIZES, Row, Setup, measure_rows
from measurement import BOTH, NEITHER, ONLY_PORCUPINE, ONLY_WE, Case


def compare(row: Row) -> Case:
    if errors := row.errors():
        raise SystemExit("\n".join(errors))
    ours, theirs = row.verdict, row.peers[PORCUPINE]
    if ours.decided:
        outcome = BOTH if theirs.decided else ONLY_WE
    else:
        outcome = ONLY_PORCUPINE if theirs.decided else NEITHER
    our_s, their_s = (round(checker.seconds, 7) for checker in (ours, theirs))
    return Case(row.name, outcome, seconds=our_s, porcupine_seconds=their_s)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--porcupine", type=program, required=True, metavar="COMMAND")
    parser.add_argument("--porcupine-version", default="not recorded", help="For the result file.")
    parser.add_argument("--seed", type=int, nargs="+", required=True, help="Draws the shapes.")
    parser.add_argument("--size", type=int, nargs="+", default=SIZES, help="Operations.")
    parser.add_argument("--limit", type=float, default=10, help="Seconds for one history.")
    given = parser.parse_args()
    sizes, seeds = (" ".join(map(str, numbers)) for numbers in (given.size, given.seed))
    options = f"--limit {given.limit:g} --size {sizes} --seed {seeds} --porcupine COMMAND"
    begun = measurement.begin(__file__, options)
    begun = replace(begun, command=f"PYTHONPATH=. {begun.command}")
    names = [name for name, family in FAMILIES.items() if family.model in PEERS[PORCUPINE].models]
    samples = [
        Sample(name, seed, size) for size, seed, name in product(given.size, given.seed, names)
    ]
    rows, cases = [], []
    print(table.head([PORCUPINE]))
    with TemporaryDirectory() as scratch:
        setup = Setup(Path(scratch), {PORCUPINE: given.porcupine}, given.limit, command=False)
        for row in measure_rows(samples, setup):
            print(table.line(row, [PORCUPINE]), flush=True)
            rows.append(row)
            cases.append(compare(row))
    print("", *table.summary(rows, PORCUPINE), sep="\n")
    note = f"Porcupine's version was {given.porcupine_version}."
    measurement.store("speeds", begun, cases, [note])


if __name__ == "__main__":
    main()
