"""A short constructor for transactions."""

from __future__ import annotations

from dataclasses import replace

from harness.core.operations import FIRST_FINAL
from tests.unit.checker.make import OK, operation


def txn(*steps, outcome=OK, final=False, start=0, **rest):
    made = operation("txn", steps, start, start + 1, outcome, **rest)
    return replace(made, result=steps if outcome is OK else None, process=FIRST_FINAL * final)
