"""Compares the finds per processor hour of two commits or two settings, A and B.

    PYTHONPATH=. python track-record/count_finds.py d518a915 . --only 'history/*'
    PYTHONPATH=. python track-record/count_finds.py . '. --jobs=4' --only 'seeded/vote-*'
    PYTHONPATH=. python track-record/count_finds.py . '. FILE:NAME=VALUE' --set my/finds.toml

A side is a commit, or . for the working tree. Options of its suites and new values for constants
may follow. Each defect gets one suite from each side for each seed. The sides take turns, and need
an idle machine. Ctrl-C ends the count, and prints the result so far.
"""

from __future__ import annotations

import argparse
import json
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict
from fnmatch import fnmatch
from itertools import product
from pathlib import Path
from subprocess import CalledProcessError
from tempfile import mkdtemp

from count_published import ask_before_installing
from finds import tables
from finds.defects import Defect, Published, all_defects
from finds.sides import Side, install
from finds.suites import Count, Pair, count
from harness.core.errors import HarnessError, UsageError
from harness.core.units import parse_time
from harness.core.verdict import ExitCode

SEEDS_APART = 100_000
"""The runs of a suite have successive seeds, and two pairs must not share a run."""


def chosen(defects: Mapping[str, Defect], patterns: Sequence[str]) -> list[Defect]:
    for pattern in patterns:
        if not any(fnmatch(name, pattern) for name in defects):
            sets = ", ".join(dict.fromkeys(defect.set_name for defect in defects.values()))
            raise UsageError(f"No defect matches {pattern}. Write SET/NAME with one of {sets}.")
    return [one for name, one in defects.items() if any(fnmatch(name, it) for it in patterns)]


def measure(
    defects: Sequence[Defect],
    sides: Sequence[Side],
    seeds: Sequence[int],
    budget_s: float,
    out: Path,
) -> Iterator[Pair]:
    """The first side changes with each defect and each seed, so that a drift favours neither."""
    for (turn, seed), (place, defect) in product(enumerate(seeds), enumerate(defects)):
        name = f"{defect.set_name}/{defect.name}, seed {seed}"
        first_seed = (seed * len(defects) + place) * SEEDS_APART
        options = f"--budget={budget_s}", f"--seed={first_seed}"
        counts: dict[int, Count] = {}
        try:
            for side in (1, 0) if (turn + place) % 2 else (0, 1):
                folder = out / f"{defect.set_name}-{place}-seed-{seed}-{'AB'[side]}"
                counts[side] = one = count(defect, sides[side], options, folder)
                words = f"{len(one.finds)} finds in {one.runs} runs and {one.processor_s:.0f} s"
                print(f"{name}: {words} ({folder.name})", flush=True)
        except (HarnessError, CalledProcessError) as error:
            print(f"{name} is left out on both sides. {error}", flush=True)
        else:
            yield Pair(defect.set_name, defect.name, seed, (counts[0], counts[1]))


def compare(given: argparse.Namespace) -> ExitCode:
    defects = chosen(all_defects(given.set), given.only)
    if not given.yes:
        ask_before_installing([one.bug for one in defects if isinstance(one, Published)])
    given.out.mkdir(parents=True, exist_ok=True)
    out = Path(mkdtemp(prefix="", dir=given.out.absolute()))
    sides = [install(given.A, out / "A"), install(given.B, out / "B")]
    seeds = [*dict.fromkeys(given.seed)]
    planned = len(defects) * len(seeds)
    for letter, side in zip("AB", sides, strict=True):
        print(f"{letter}: {side.name} ({side.commit})")
    print(f"{2 * planned} suites take {2 * planned * given.budget / 60:.0f} minutes. See {out}.")
    stored = {"command": sys.argv, "commits": [side.commit for side in sides]}
    pairs: list[Pair] = []
    with suppress(KeyboardInterrupt):
        for pair in measure(defects, sides, seeds, given.budget, out):
            pairs.append(pair)
            content = stored | {"pairs": [*map(asdict, pairs)]}
            (out / "finds.json").write_text(json.dumps(content, indent=1))
    if pairs:
        print(*tables.lines(pairs), sep="\n")
    if len(pairs) == planned:
        return ExitCode.VALID
    print(f"Only {len(pairs)} of {planned} pairs of suites were measured.")
    return ExitCode.ENVIRONMENT


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("A")
    parser.add_argument("B")
    parser.add_argument("--only", nargs="+", default=["*"], help="Patterns for SET/NAME.")
    parser.add_argument("--set", nargs="+", type=Path, default=[], help="Files of further sets.")
    parser.add_argument("--budget", type=parse_time, default="5m", help="The time of each suite.")
    parser.add_argument("--seed", type=int, nargs="+", default=[1])
    parser.add_argument("--out", type=Path, default=Path("runs/finds"))
    parser.add_argument("--yes", action="store_true", help="Install from PyPI without asking.")
    try:
        return compare(parser.parse_args())
    except HarnessError as error:
        print(error, file=sys.stderr)
        return error.exit_code


if __name__ == "__main__":
    sys.exit(main())
