"""Runs whose result depends on chance. Only the nightly tests may make them.

A test in CI scripts its faults and calls, extends them with :mod:`tests.support.load`, or
judges a stored run.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable
from pathlib import Path
from subprocess import CompletedProcess
from typing import TypeVar

from harness.core.verdict import ExitCode
from tests import conftest

Run = TypeVar("Run")

VERDICTS = ExitCode.VALID, ExitCode.VIOLATION, ExitCode.INADEQUATE


def at_rate(least: int, of: int, run: Callable[[int], Run], succeeds: Callable[[Run], bool]) -> Run:
    """Asserts that at least ``least`` of ``of`` runs succeed, and returns the last one that did.

    The seeds count from 1. The runs end as soon as the answer is certain. Pytest's summary names
    each test with a miss, so that a falling rate shows before the test fails.
    """
    assert conftest.current_marks & {"soak", "remote"}, "A test in CI must not depend on chance."
    successes = seed = 0
    while successes < least:
        seed += 1
        result = run(seed)
        if succeeds(result):
            successes += 1
            continue
        rate = f"{successes} of {seed} runs succeeded, and {least} of {of} must"
        assert seed - successes <= of - least, f"{rate}. The last one: {str(result)[-3000:]}"
        warnings.warn(f"missed with seed {seed}: {rate}", stacklevel=2)
    return result


def first_conclusive(run: Callable[[int], tuple[int, str]]) -> tuple[int, str]:
    """The exit code and the output of the first conclusive run. One of three must be conclusive.

    On a busy machine, a real system may answer no call during the faults of a short run.
    """
    return at_rate(1, 3, run, lambda ended: ended[0] != ExitCode.INADEQUATE)


def conclusive(
    run: Callable[..., CompletedProcess[str]], *arguments: str, cwd: Path
) -> CompletedProcess[str]:
    """Like :func:`first_conclusive`, but repeats one command."""
    return at_rate(
        1,
        3,
        lambda _: run(*arguments, cwd=cwd),
        lambda done: done.returncode != ExitCode.INADEQUATE,
    )


def reports(words: str) -> Callable[[tuple[int, str]], bool]:
    """For :func:`at_rate`: whether a run has a violation with these words. An error is no miss."""

    def has_violation(ended: tuple[int, str]) -> bool:
        code, output = ended
        assert code in VERDICTS, output
        return code == ExitCode.VIOLATION and words in output

    return has_violation
