"""Measures the time and the memory that a search engine needs for a family of histories.

Each measurement has its own process, so that earlier ones do not affect its memory use.
"""

from __future__ import annotations

import gc
import os
import pickle
import sys
import time
import traceback
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import ParamSpec, TypeVar

from benchmarks.checker.families import Family
from harness.checker.checks.linearizability import Judged, judge_all
from harness.checker.model import Model
from harness.checker.models.registry import parse_model
from harness.checker.search.limits import Budget
from harness.core.operations import Complete, Completion, History, Invoke
from harness.core.protocols import Limits
from harness.histories.formats import read_history
from harness.histories.jsonl import Header, HistoryWriter

P = ParamSpec("P")
T = TypeVar("T")

DIED = "died"

ENOUGH_S = 0.5
"""The total time after which a history is not checked again, in seconds.

Until then, each history is checked several times, and the shortest time counts.
"""
_RUNS, _RUNS_OF_SHORT = 5, 15
_SHORT = 500
"""A history with fewer operations than this is checked up to ``_RUNS_OF_SHORT`` times.

Short checks need more repetitions, because a busy machine can slow down several of them in a row.
"""


@dataclass(frozen=True, slots=True)
class Measured:
    """The results of one engine for one family of histories.

    Attributes:
        verdicts: one letter for each history: ``v`` valid, ``i`` invalid, ``u`` unknown, ``m``
            out of memory (only Porcupine).
        search_ms: the CPU time of the searches, in milliseconds, summed over the histories.
        all_ms: the wall-clock time of the whole checks, from the loaded histories to the verdicts.
        bytes: the most memory that a check needed in addition to its loaded history.
    """

    verdicts: str
    search_ms: float
    all_ms: float
    bytes: int


def in_child(function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T | str:
    """Calls a function in a child process. Returns its result, or ``DIED``."""
    reading, writing = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            os.close(reading)
            with os.fdopen(writing, "wb") as file:
                pickle.dump(function(*args, **kwargs), file)
        except Exception:
            traceback.print_exc()
        finally:
            sys.stdout.flush()
            os._exit(0)
    os.close(writing)
    with os.fdopen(reading, "rb") as file:
        data = file.read()
    os.waitpid(child, 0)
    return pickle.loads(data) if data else DIED


def stored(family: Family, folder: Path) -> Family:
    """Writes generated histories to files in ``folder``, in the format of ``harness run``."""
    if family.files:
        return family
    files = in_child(
        lambda: [_write(it, folder / f"{number}.jsonl") for number, it in enumerate(family.make())]
    )
    if isinstance(files, str):
        raise SystemExit(f"Could not write the histories of {family.name}.")
    return replace(family, files=files)


def _write(history: History, path: Path) -> Path:
    events = [(it.start, False, it) for it in history.operations]
    events += [(it.end, True, it) for it in history.operations if it.end is not None]
    events.sort(key=lambda event: event[:2])
    writer = HistoryWriter(path, Header(origin_monotonic_ns=1), held=True)
    calls: dict[int, int] = {}
    for index, (at, returns, it) in enumerate(events):
        if returns:
            completion = Completion(it.outcome, it.result, it.error)
            writer.write(Complete(index, calls.pop(it.index), at, completion))
        else:
            calls[it.index] = index
            writer.write(Invoke(index, it.process, None, at, it.call))
    writer.close()
    return path


def runs(history: History) -> int:
    """The highest number of times that a history is checked."""
    return _RUNS_OF_SHORT if len(history) < _SHORT else _RUNS


def measure(family: Family, engine: str, limits: Limits) -> Measured:
    """Measures an engine on a family. Call it with :func:`in_child`."""
    least = partial(_least, parse_model(family.model), engine, limits)
    found = [least(it) for it in family.files or family.make()]
    return Measured(
        "".join(it.verdicts for it in found),
        sum(it.search_ms for it in found),
        sum(it.all_ms for it in found),
        max(it.bytes for it in found),
    )


def _least(model: Model, engine: str, limits: Limits, source: History | Path) -> Measured:
    """Checks a history several times. Returns the shortest times and the most memory."""
    search, whole, spent, most, done = float("inf"), float("inf"), 0.0, 0, 0
    while True:
        # A file is read again for each check, so that no check profits from cached conversions.
        history = read_history(source).history if isinstance(source, Path) else source
        gc.freeze()
        Path("/proc/self/clear_refs").write_text("5")  # resets the peak
        before = _peak()
        began = time.perf_counter()
        judged = judge_all(history, model, Budget(limits), engine, complete=False)
        took = time.perf_counter() - began
        most = max(most, _peak() - before)
        verdict = _verdict(judged)
        whole = min(whole, took)
        search = min(search, sum(it.search_ns for it in judged) / 1e9 if verdict != "u" else took)
        spent, done = spent + took, done + 1
        if spent > ENOUGH_S or verdict == "u" or done == runs(history):
            return Measured(verdict, search * 1e3, whole * 1e3, most)
        del history, judged


def _verdict(judged: Sequence[Judged]) -> str:
    if any(item.culprit is not None for item in judged):
        return "i"
    return "u" if any(item.limit is not None for item in judged) else "v"


def _peak() -> int:
    """The highest resident memory of this process since the last reset, in bytes."""
    return int(Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0]) << 10
