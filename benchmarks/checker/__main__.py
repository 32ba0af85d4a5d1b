"""Compares the search engines of the linearizability checker with each other and with Porcupine.

    python -m benchmarks.checker [--quick] [--limit 20] [--engine native --engine wgl]
                                 [--porcupine PATH] [--recorded FOLDER] [--only WORD] [--objects]

The table has one line for each family of similar histories. For the first engine, the line has the
CPU time of the search, the wall-clock time of the whole check, and the memory that the check needs
in addition to the loaded history. For every other engine, it has two factors: how many times longer
the search and the whole check take than with the first engine. The factors are similar on all
machines, but the times are not.

The whole check is the time from the loaded history to the verdict, without an explanation. Like
Porcupine, the compiled core stops at the first key with a violation.

The fastest of several repetitions counts. Porcupine is measured in the same way, and its factor
compares it with our whole check. It needs Go, and may use 4 GiB of memory. Our memory is a
lower bound, because a check can reuse memory that the reader has freed.

``auto`` is the default engine. The exit code is 1 if two checkers disagree or if one crashes.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from benchmarks.checker import porcupine
from benchmarks.checker.families import families
from benchmarks.checker.measure import DIED, Measured, in_child, measure, stored
from harness.checker.search.engines import ENGINES, present
from harness.core.errors import UsageError
from harness.core.protocols import Limits

DEFAULT = ("auto", "wgl", "antichain", "python")


def main(arguments: Sequence[str] | None = None) -> int:
    """Prints the table."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--quick", action="store_true", help="leave out the long ones")
    parser.add_argument("--limit", type=float, default=20.0, help="seconds for one history")
    parser.add_argument("--engine", action="append", choices=[*ENGINES], default=None)
    parser.add_argument("--recorded", type=Path, help="a folder with EXPECTED.tsv")
    parser.add_argument("--only", default="", help="families whose names contain this")
    parser.add_argument("--porcupine", type=Path, metavar="PATH", help="a checkout of Porcupine")
    parser.add_argument(
        "--objects",
        action="store_true",
        help="check generated histories as Python objects, without writing and reading a file",
    )
    options = parser.parse_args(arguments)
    with tempfile.TemporaryDirectory() as folder:
        try:
            program = options.porcupine and porcupine.build(options.porcupine, Path(folder))
        except UsageError as error:
            print(error, file=sys.stderr)
            return 2
        return 0 if _print_table(options, program, Path(folder)) else 1


def _print_table(options: argparse.Namespace, program: Path | None, folder: Path) -> bool:
    """Returns whether all checkers ran and agreed. ``program`` runs Porcupine."""
    engines = options.engine or (["auto"] if program else [it for it in DEFAULT if it in present()])
    limits = Limits(time_s=options.limit)
    heads = [f"{engines[0]} ms", "all ms", "MiB"]
    heads += [head for name in engines[1:] for head in (f"{name} ×", f"{name}, all ×")]
    heads += ["Porcupine", "its ms", "its MiB", "Porcupine ÷ all"] if program else []
    print("| family | verdict | " + " | ".join(heads) + " |")
    print("|---" * (len(heads) + 2) + "|", flush=True)
    passed = True
    ratios: dict[str, float] = {}
    for family in families(options.recorded, options.porcupine):
        if (family.long and options.quick) or options.only not in family.name:
            continue
        source = family if options.objects else stored(family, folder)
        found = [in_child(measure, source, engine, limits) for engine in engines]
        first = found[0]
        cells = [f"{_verdicts(first)}", *_first(first)]
        cells += [cell for other in found[1:] for cell in _ratios(first, other)]
        if program:
            theirs = in_child(porcupine.measure, program, family, options.limit)
            found.append(theirs)
            words, ratio = _against(first, theirs)
            cells += [_verdicts(theirs), *_first(theirs)[1:], words]
            if ratio is not None:
                ratios[family.name] = ratio
        agreed = _agree([item for item in found if isinstance(item, Measured)])
        passed &= agreed and DIED not in found
        name = family.name if agreed else f"{family.name} · VERDICTS DISAGREE"
        print(f"| {name} | " + " | ".join(cells) + " |", flush=True)
    if ratios:
        print(f"\n{_summary(ratios)}")
    return passed


def _against(ours: Measured | str, theirs: Measured | str) -> tuple[str, float | None]:
    """Porcupine's time divided by ours, as text and as a number.

    If one checker reached a limit, the ratio is only a bound. There is no number if Porcupine
    reached a limit, because then the bound does not show that we are slower.
    """
    if isinstance(ours, str) or isinstance(theirs, str):
        return "–", None
    ratio, stopped = theirs.all_ms / ours.all_ms, "u" in ours.verdicts
    if set(theirs.verdicts) & {"u", "m"}:
        return "–" if stopped else f"> {_ratio(ratio)}", None
    return f"{'< ' if stopped else ''}{_ratio(ratio)}", ratio


def _summary(ratios: dict[str, float]) -> str:
    names = sorted(ratios, key=ratios.__getitem__)
    slower = [f"\n- {name}: {_ratio(ratios[name])}" for name in names if ratios[name] < 1]
    return (
        f"The lowest ratio is {_ratio(ratios[names[0]])} ({names[0]}). We are slower in "
        f"{len(slower)} of the {len(names)} families that Porcupine decided."
    ) + "".join(slower)


def _agree(found: Sequence[Measured]) -> bool:
    """Whether the engines agree. The verdict unknown does not contradict any other verdict."""
    columns = zip(*(item.verdicts for item in found), strict=True)
    return all(not {"v", "i"} <= set(column) for column in columns)


def _verdicts(item: Measured | str) -> str:
    if isinstance(item, str):
        return item
    words = {"v": "valid", "i": "invalid", "u": "unknown", "m": "out of memory"}
    counts = {word: item.verdicts.count(letter) for letter, word in words.items()}
    there = {word: count for word, count in counts.items() if count}
    if len(item.verdicts) == 1:
        return next(iter(there))
    return ", ".join(f"{count} {word}" for word, count in there.items())


def _first(item: Measured | str) -> list[str]:
    if isinstance(item, str):
        return ["–", "–", "–"]
    return [f"{item.search_ms:.2f}", f"{item.all_ms:.2f}", f"{item.bytes / (1 << 20):.0f}"]


def _ratios(first: Measured | str, other: Measured | str) -> list[str]:
    """How many times longer ``other`` takes than ``first``: for the search, and in total."""
    if isinstance(first, str) or isinstance(other, str):
        return [other if isinstance(other, str) else "–"] * 2
    lost = other.verdicts.count("u")
    pairs = ((other.search_ms, first.search_ms), (other.all_ms, first.all_ms))
    return [_ratio(one / max(another, 1e-6), lost) for one, another in pairs]


def _ratio(ratio: float, lost: int = 0) -> str:
    words = f"{ratio:.2g}" if ratio < 10 else f"{ratio:,.0f}"
    return f"> {words} (unknown{f' {lost}' if lost > 1 else ''})" if lost else words


if __name__ == "__main__":
    sys.exit(main())
