"""Measures the checkers through the Python API and through `harness check`, beside other checkers.

    python -m benchmarks.checker --porcupine COMMAND --seed 7
    python -m benchmarks.checker --size 10000 --limit 1        # a quick pass
    python -m benchmarks.checker --recorded runs/*/history.jsonl --porcupine COMMAND

The seed draws a shape for each family, so a new seed gives histories that we have not tuned on.
Each history is checked as it is, and with one wrong answer. All times are processor seconds.

  API        The verdict of `harness.check`, with its defaults, on a history from `read_history`.
             Transactions use `check_isolation`, which always explains. The fastest of up to five
             repetitions counts.
  explained  The same for a failing history, whose explanation and weaker levels are read too.
  command    The whole process `harness check FILE`.
  json       Decoding each line of the same file with `json`, unless the format is edn.

Each peer is a ready program:

  Porcupine  gets the arguments MODEL SECONDS FILE. The file has a JSON object for each call and
             answer, with `type` (invoke, ok, fail, info), `process`, `time`, `f`, `value` and
             perhaps `key`. The program prints `true`, `false` or `unknown`, and then the processor
             seconds of the check alone. benchmarks/checker/porcupine.go is such a program.
  Elle       gets an EDN file of list transactions, and prints `true` or `false` as its last word.
             For example: java -jar elle-cli.jar --model list-append
  adya       gets `check` and the same file, and ends its first line with `true` or `false`.

The limit is wall-clock time for the harness and processor time for porcupine.go, so a busy machine
counts only against the harness. Elle and adya have no limit.

The exit code is 1 if a checker crashes or has a wrong verdict.
"""

from __future__ import annotations

import argparse
import shlex
import shutil
import sys
import tempfile
from collections.abc import Sequence
from itertools import chain, product
from pathlib import Path

from benchmarks.checker import table
from benchmarks.checker.families import FAMILIES, Sample
from benchmarks.checker.files import WRITERS
from benchmarks.checker.measure import PEERS
from benchmarks.checker.rows import SIZES, Setup, measure_recordings, measure_rows
from harness.core.errors import UsageError


def main(arguments: Sequence[str] | None = None) -> int:
    """Prints the table, the shapes and the summary."""
    options = _parser().parse_args(arguments)
    programs = {name: command for name in PEERS if (command := getattr(options, name.lower()))}
    samples = [
        Sample(name, seed, size)
        for size, seed, name in product(options.size, options.seed, options.family)
    ]
    if options.recorded:
        samples = []
    rows = []
    print(table.head(programs), flush=True)
    with tempfile.TemporaryDirectory() as temporary:
        folder = options.keep or Path(temporary)
        folder.mkdir(parents=True, exist_ok=True)
        setup = Setup(folder, programs, options.limit, options.format, options.command)
        recorded = measure_recordings(options.recorded, options.model, setup)
        for row in chain(measure_rows(samples, setup), recorded):
            rows.append(row)
            print(table.line(row, programs), flush=True)
    shapes = {f"- {each.name} · seed {each.seed}: {each.describe()}": None for each in samples}
    if shapes:
        print("\nShapes:", *shapes, sep="\n")
    for name in programs:
        print("", *table.summary(rows, name), sep="\n")
    errors = [error for row in rows for error in row.errors()]
    for error in errors:
        print(f"ERROR: {error}")
    return 1 if errors else 0


def program(command: str) -> str:
    """The type of an option whose value is a command."""
    if not any(shutil.which(word) for word in shlex.split(command)[:1]):
        raise argparse.ArgumentTypeError(f"{command!r} is not a program. Pass a ready program.")
    return command


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--family", nargs="+", choices=FAMILIES, default=FAMILIES, help="Default: all.")
    add("--size", nargs="+", type=int, default=SIZES, help="Operations. Default: 10000 100000.")
    add("--seed", nargs="+", type=int, default=[1], help="Default: 1.")
    add(
        "--recorded",
        nargs="+",
        type=Path,
        default=[],
        metavar="FILE",
        help="Measure these histories of registers or mutexes, and generate none.",
    )
    add("--model", help="The model of the recorded histories. Default: the one that each names.")
    add("--limit", type=float, default=10, help="Seconds for a check. Default: 10.")
    add("--format", choices=WRITERS, default="edn", help="What the harness reads. Default: edn.")
    add("--no-command", dest="command", action="store_false", help="Measure only the API.")
    add("--keep", type=Path, metavar="FOLDER", help="Keep the histories here.")
    for name in PEERS:
        add(f"--{name.lower()}", type=program, metavar="COMMAND", help=f"Compare with {name}.")
    return parser


if __name__ == "__main__":
    try:
        sys.exit(main())
    except UsageError as error:
        sys.exit(str(error))
