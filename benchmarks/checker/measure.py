"""Measures one checker on one file. All times are processor seconds."""

from __future__ import annotations

import gc
import json
import os
import shlex
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NamedTuple

import harness
from harness.core.isolation import STRICT_SERIALIZABLE
from harness.core.protocols import Limits
from harness.core.transactions import LIST_APPEND, RW_REGISTER
from harness.core.verdict import ExitCode, Verdict

TRANSACTIONS = (LIST_APPEND, RW_REGISTER)

_RUNS, _ENOUGH_S = 5, 1.0
"""A check is repeated until one of these is reached, as in ``porcupine.go``."""

_AMBIGUOUS = ("mutex", "fifo-queue")
"""The command needs these models, because the file may show a semaphore or another queue."""

_EXIT_CODES: dict[int, Verdict] = {
    ExitCode.VALID: Verdict.VALID,
    ExitCode.VIOLATION: Verdict.INVALID,
    ExitCode.UNKNOWN: Verdict.UNKNOWN,
    ExitCode.INADEQUATE: Verdict.UNKNOWN,
}
_WORDS = {"true": Verdict.VALID, "false": Verdict.INVALID, "unknown": Verdict.UNKNOWN}


@dataclass(frozen=True, slots=True)
class Measured:
    """The result of one checker. ``verdict`` is None if it crashed or printed no verdict."""

    verdict: Verdict | None
    seconds: float
    peak_bytes: int = 0

    @property
    def decided(self) -> bool:
        return self.verdict in (Verdict.VALID, Verdict.INVALID)


def api(path: Path, model: str, limit_s: float, *, explain: bool) -> Measured:
    """The shortest time from the loaded history to the verdict of the API, with its defaults.

    With ``explain``, the time includes the explanation, the weaker levels and the legal orders.
    """
    from harness.checker import check_isolation
    from harness.store import read_history

    runs: list[Measured] = []
    limits = Limits(time_s=limit_s)
    for _ in range(_RUNS):
        # The file is read again, so that no check profits from what an earlier one has cached.
        history = read_history(path).history
        gc.collect()
        began = time.process_time()
        if model in TRANSACTIONS:
            verdict = check_isolation(history, STRICT_SERIALIZABLE, limits=limits).verdict
        else:
            result = harness.check(history, model, limits=limits)
            verdict = (replace(result) if explain else result).verdict  # A copy needs all fields.
        runs.append(Measured(verdict, time.process_time() - began))
        if sum(run.seconds for run in runs) > _ENOUGH_S or verdict is Verdict.UNKNOWN:
            break
    return min(runs, key=lambda run: (not run.decided, run.seconds))


def command(path: Path, model: str, limit_s: float) -> Measured:
    """The whole process ``harness check``, with no more options than a user needs."""
    options = ["--timeout", str(limit_s)]
    if model in TRANSACTIONS:
        options += ["--promise", STRICT_SERIALIZABLE]
    if model in _AMBIGUOUS or ":" in model:
        options += ["--model", model]
    run = _run([sys.executable, "-m", "harness", "check", str(path), *options])
    return Measured(_EXIT_CODES.get(run.code), run.seconds, run.peak_bytes)


def decoding(path: Path) -> float:
    """The time that ``json`` needs for the lines of a file, as a measure of the machine's speed."""
    began = time.process_time()
    with path.open() as lines:
        for line in lines:
            json.loads(line)
    return time.process_time() - began


def _porcupine(program: str, path: Path, model: str, limit_s: float) -> Measured:
    run = _run([*shlex.split(program), model, str(limit_s), str(path)])
    match run.output.split():
        case [word, seconds] if word in _WORDS:
            return Measured(_WORDS[word], float(seconds), run.peak_bytes)
    return Measured(None, run.seconds)


def _elle(program: str, path: Path, _model: str, _limit_s: float) -> Measured:
    run = _run([*shlex.split(program), str(path)])
    return Measured(_last_word(run.output), run.seconds, run.peak_bytes)


def _adya(program: str, path: Path, _model: str, _limit_s: float) -> Measured:
    run = _run([*shlex.split(program), "check", str(path)])
    return Measured(_last_word(run.output.partition("\n")[0]), run.seconds, run.peak_bytes)


def _last_word(text: str) -> Verdict | None:
    words = text.split()
    return _WORDS.get(words[-1].lstrip(":")) if words else None


@dataclass(frozen=True, slots=True)
class Peer:
    """Another checker.

    Attributes:
        models: the models that it checks.
        format: the format that it reads.
        measure: gets the program, the file, the model and the time limit.
        whole: whether its time is that of the whole process, and not of the check alone.
    """

    models: Sequence[str]
    format: str
    measure: Callable[[str, Path, str, float], Measured]
    whole: bool


PORCUPINE = "Porcupine"
_OBJECTS = ("cas-register", "counter", "set", "fifo-queue", "kv-append", "mutex")
PEERS = {
    PORCUPINE: Peer(_OBJECTS, "json", _porcupine, whole=False),
    "Elle": Peer([LIST_APPEND], "edn", _elle, whole=True),
    "adya": Peer([LIST_APPEND], "edn", _adya, whole=True),
}


class _Run(NamedTuple):
    code: int
    output: str
    seconds: float
    peak_bytes: int


def _run(arguments: Sequence[str]) -> _Run:
    with subprocess.Popen(arguments, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        output = process.stdout.read()
        _, status, used = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    return _Run(process.returncode, output, used.ru_utime + used.ru_stime, used.ru_maxrss * 1024)
