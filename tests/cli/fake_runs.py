"""Fake runs for the tests of campaigns. Worker processes import them from this module."""

from __future__ import annotations

import os
import time
from dataclasses import replace

from harness.core.plan import RunSpec
from harness.core.verdict import ExitCode
from harness.suite_results.campaign import RunSummary


def fail_on_seven(spec: RunSpec) -> RunSummary:
    """Reports a violation for every seed that ends in 7.

    The field ``word`` of the result contains the id of the worker process.
    """
    failed = spec.seed % 10 == 7
    code = ExitCode.VIOLATION if failed else ExitCode.VALID
    return RunSummary(spec, str(os.getpid()), code, "")


def hang_on_seven(spec: RunSpec) -> RunSummary:
    """Never returns for seed 7."""
    while spec.seed == 7:
        time.sleep(60)
    return fail_on_seven(spec)


def interrupt_on_seven(spec: RunSpec) -> RunSummary:
    """Reports that the run with seed 7 was interrupted after it had found a violation."""
    return replace(fail_on_seven(spec), interrupted=spec.seed == 7)


def raise_on_seven(spec: RunSpec) -> RunSummary:
    """Raises an exception for seed 7, as a bug of the harness would."""
    if spec.seed == 7:
        raise RuntimeError("seven")
    return fail_on_seven(spec)
