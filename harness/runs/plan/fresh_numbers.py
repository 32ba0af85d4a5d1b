"""Unique arguments for a system that may hold those of an earlier run with the same seed."""

from __future__ import annotations

from dataclasses import replace
from itertools import count
from random import Random

from harness.core.application import OF_USED_SYSTEM, Application
from harness.core.protocols import Workload
from harness.engine.clients.scripts import Scripted
from harness.workloads.application import ApplicationWorkload


def with_fresh_numbers(workload: Workload, app: Application) -> Workload:
    """Unlike fresh keys, these numbers are in the history, because answers may contain them."""
    numbers = count(Random().choice(OF_USED_SYSTEM))
    if isinstance(workload, Scripted):
        renumbered, script = app.renumbering(numbers), workload.script
        calls = tuple(replace(step, call=renumbered(step.call)) for step in script.calls)
        return Scripted(replace(script, calls=calls), workload)
    if isinstance(workload, ApplicationWorkload):
        workload.numbers = numbers
    return workload
