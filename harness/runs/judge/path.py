"""Checks a stored run or a recorded history, as ``harness check`` does."""

from __future__ import annotations

import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

from harness.core.errors import HarnessError, OutOfTime, UsageError
from harness.core.protocols import Limits
from harness.core.util.signals import raise_lost_ctrl_c
from harness.histories.formats import read_files, recognise
from harness.histories.merging import Outline
from harness.histories.reading import Recorded, is_home_made
from harness.histories.source import STANDARD_INPUT, opened
from harness.runs.judge.history import judge_history
from harness.runs.judge.run_checks import Choices, Judged

LONGEST_TIMER_S = 1e8
LEAST_MEMORY = 512 << 20
"""Reading may use this many bytes even if the limit of the checks is lower."""


def judge(path: Path, choices: Choices, merged: tuple[Path, ...] = ()) -> Judged:
    """Reads and checks a stored run or a recorded history, whose further files are ``merged``.

    The time limit is for all checks together, and includes the time for reading.

    Raises:
        UsageError: there is no such file, it is damaged, or the model is unclear. The message
            begins with the path.
        OutOfTime: the time limit was reached while reading.
        KeyboardInterrupt: the user interrupted a check.
    """
    raise_lost_ctrl_c()
    choices = replace(choices, limits=choices.limits.from_now())
    judged = _judge(path, choices, merged)
    record = replace(judged.record, limits=choices.limits, check_options=choices.flags())
    return replace(judged, record=replace(record, merged=merged))


def _judge(path: Path, choices: Choices, merged: tuple[Path, ...]) -> Judged:
    try:
        if path.is_dir() and not merged:
            # A file needs none of these modules, which load slowly.
            from harness.runs.judge.stored_run import judge_run
            from harness.store import is_run_folder, load_run
            from harness.store.digest import require_whole

            if is_run_folder(path):
                with _in_time(path, choices.limits):
                    require_whole(path)
                    record = load_run(path)
                return judge_run(path, record, choices)
        return judge_history(path, _read(path, choices, merged), choices)
    except UsageError as error:
        if str(error).startswith((str(path), *map(str, merged))):
            raise
        raise UsageError(f"{path}: {error}") from error


def outline_of(path: Path, choices: Choices) -> Outline | None:
    """The outline of a home-made file.

    None for a file that cannot be read, or can be read only once. Also None for a format with a
    definition, because such a file is a whole test.
    """
    with suppress(HarnessError, OSError, MemoryError):  # The check of this path reports it.
        if path != STANDARD_INPUT and path.is_file() and _is_home_made(path, choices):
            choices = replace(choices, limits=choices.limits.from_now())
            return Outline.of(_read(path, choices, ()).history)
    return None


def _is_home_made(path: Path, choices: Choices) -> bool:
    if choices.format != "auto":
        return is_home_made(choices.format)
    with _in_time(path, choices.limits.from_now()), opened(path) as source:
        return is_home_made(recognise(source.text, choices.meanings))


def _read(path: Path, choices: Choices, merged: tuple[Path, ...]) -> Recorded:
    with _in_time(path, choices.limits):
        memory = max(choices.limits.memory_bytes, LEAST_MEMORY)
        return read_files((path, *merged), choices.format, choices.meanings, memory)


@contextmanager
def _in_time(path: Path, limits: Limits) -> Iterator[None]:
    """Ends reading at the time limit. Only the main thread can do this, because it needs a signal.

    Raises:
        OutOfTime: the time limit was reached.
    """

    has_rung = False

    def stop(*_: object) -> None:
        nonlocal has_rung
        has_rung = True
        words = f"{path}: reading took longer than {limits.time_s:g} s. Raise the time limit."
        raise OutOfTime(words)

    if threading.current_thread() is not threading.main_thread():
        yield
        return
    previous_handler = signal.signal(signal.SIGALRM, stop)
    left_s = min(max(limits.until - time.perf_counter(), 1e-6), LONGEST_TIMER_S)
    previous_timer_s, _ = signal.getitimer(signal.ITIMER_REAL)
    try:
        signal.setitimer(signal.ITIMER_REAL, left_s)
        yield
        if has_rung:  # A library may swallow the exception, for example during an import.
            stop()
    finally:
        signal.signal(signal.SIGALRM, previous_handler)
        signal.setitimer(signal.ITIMER_REAL, previous_timer_s)
