"""Measures `harness check FILE` on long list-append histories, and compares it with other checkers.

    python -m benchmarks.transactions [--transactions N] [--adya PATH] [--elle COMMAND]

The formats are `edn` (as Jepsen writes it), `json` (as adya writes it) and `own` (as `harness run`
writes it). benchmarks/transactions/histories.py describes the histories.

Each checker runs in a new process, and checks strict serializability. For the harness, the column
`inside` is the time from the file to the verdict and its proof, without the start of Python. The
last columns divide the wall-clock time by this time and by that of the whole command `harness
check`, and the CPU time by that of the command.

The exit code is 1 if a verdict is wrong.
"""

from __future__ import annotations

import argparse
import json
import os
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import NamedTuple

from benchmarks.transactions.histories import CORRECT, FORMATS, VARIANTS, write

_HEADS = ("history", "checker", "inside s", "wall s", "CPU s", "peak MB")
_RATIOS = ("× inside", "× wall", "× CPU")
_SUFFIXES = {"edn": "edn", "json": "jsonl", "own": "jsonl"}
_FORMATS_OF = {"adya": ("edn", "json"), "Elle": ("edn",)}
_INSIDE = """
import sys, time
from pathlib import Path
import harness.checker.transactions.compiled, harness.checker.transactions.result
import harness.runs.judge.transactions
from harness.runs.judge.path import Choices, judge
began = time.perf_counter()
judge(Path(sys.argv[1]), Choices(promise="strict-serializable"))
print(time.perf_counter() - began)
"""


class Run(NamedTuple):
    """A process that has ended. The times are in seconds, and ``peak`` is its RSS in bytes."""

    wall: float
    cpu: float
    peak: int
    output: str


def main(arguments: Sequence[str] | None = None) -> int:
    """Prints the table."""
    options = _parser().parse_args(arguments)
    peers = {"adya": [options.adya, "check"]} if options.adya else {}
    peers |= {"Elle": shlex.split(options.elle)} if options.elle else {}
    _print_row([*_HEADS, *_RATIOS])
    print("|---" * len(_HEADS + _RATIOS) + "|", flush=True)
    passed = True
    for variant in VARIANTS:
        names = {it: f"{it} · {options.transactions:,} · {variant}" for it in FORMATS}
        names = {it: name for it, name in names.items() if all(w in name for w in options.only)}
        with tempfile.TemporaryDirectory() as temporary:
            folder = options.keep or Path(temporary)
            folder.mkdir(parents=True, exist_ok=True)
            stem = f"{variant}-{options.transactions}".replace(" ", "-")
            paths = {it: folder / f"{stem}-{it}.{_SUFFIXES[it]}" for it in names}
            if missing := {it: path for it, path in paths.items() if not path.exists()}:
                # This process must stay small, because its memory counts for those that it starts.
                with ProcessPoolExecutor(1) as pool:
                    pool.submit(write, missing, variant, options.transactions).result()
            for format, path in paths.items():
                able = {it: peers[it] for it in peers if format in _FORMATS_OF[it]}
                passed &= _measure(names[format], path, variant, able, max(options.runs, 1))
    return 0 if passed else 1


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--transactions", type=int, default=100_000, metavar="N", help="Default: 100000.")
    add("--adya", metavar="PATH", help="The program adya.")
    add(
        "--elle",
        metavar="COMMAND",
        help="A command that gets an EDN file, and prints true or false as its last word. "
        "For example: java -jar elle-cli.jar --model list-append",
    )
    add(
        "--only",
        action="append",
        default=[],
        metavar="WORD",
        help="Measure only histories whose names contain this word. If repeated, all must match.",
    )
    add(
        "--runs",
        type=int,
        default=1,
        metavar="N",
        help="How often each file is checked. The fastest run counts. Default: 1.",
    )
    add("--keep", type=Path, metavar="FOLDER", help="Keep the files here, and use them again.")
    return parser


def _measure(
    name: str, path: Path, variant: str, peers: Mapping[str, Sequence[str]], runs: int
) -> bool:
    """Prints the rows of one file. Returns whether all verdicts were right."""
    python = sys.executable
    commands = {
        "inside": [python, "-c", _INSIDE],
        "harness": [python, "-m", "harness", "check", "--json", "--promise", "strict-serializable"],
        **peers,
    }
    # The checkers take turns, so that a slow period of the machine affects all of them.
    rounds = [{it: _run([*commands[it], str(path)]) for it in commands} for _ in range(runs)]
    inside = min(float(it["inside"].output) for it in rounds)
    fastest = {checker: min(it[checker] for it in rounds) for checker in ("harness", *peers)}
    own, passed = fastest["harness"], True
    for checker, run in fastest.items():
        figures = [f"{run.wall:.2f}", f"{run.cpu:.2f}", f"{run.peak / 1e6:,.0f}"]
        if checker == "harness":
            is_right = _is_right(run.output, variant)
            figures = [f"{inside:.3f}", *figures, "", "", ""]
        else:
            words = (run.output if checker == "Elle" else run.output.partition("\n")[0]).split()
            is_right = words[-1:] == ["true" if variant == CORRECT else "false"]
            ratios = (run.wall / inside, run.wall / own.wall, run.cpu / own.cpu)
            figures = ["", *figures, *(f"{it:.1f}" for it in ratios)]
        _print_row([name, checker if is_right else f"{checker} · WRONG VERDICT", *figures])
        passed &= is_right
    return passed


def _is_right(output: str, variant: str) -> bool:
    """Whether the harness has found the level that holds, and the violation."""
    kept, violation = VARIANTS[variant]
    result = json.loads(output).get("checkers", {}).get("strict-serializable")
    return (
        result is not None
        and f"kept {kept}" in result["reason"]
        and [it["kind"] for it in result["anomalies"][:1]] == ([violation] if violation else [])
    )


def _run(command: Sequence[str]) -> Run:
    with tempfile.TemporaryFile("w+") as output:
        began = time.perf_counter()
        process = subprocess.Popen(command, stdout=output)
        _, status, used = os.wait4(process.pid, 0)
        wall = time.perf_counter() - began
        process.returncode = os.waitstatus_to_exitcode(status)
        output.seek(0)
        return Run(wall, used.ru_utime + used.ru_stime, used.ru_maxrss * 1024, output.read())


def _print_row(cells: Sequence[str]) -> None:
    print("| " + " | ".join(cells) + " |", flush=True)


if __name__ == "__main__":
    sys.exit(main())
