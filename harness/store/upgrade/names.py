"""Gives faults today's names. Releases before 0.9.0 have stored the older ones."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Any

from harness.core.faults import FaultRecord
from harness.core.nemeses.names import OLDER_NAMES, normal_fault, with_joined_ports
from harness.core.plan import Plan

OLD_PLANS = (1, 2, 3)
"""The versions of ``plan.json`` with the older names."""
IN_SPEC = ("nemeses", "from_all")
"""The fields of a stored spec that can have an older name."""

_KIND = re.compile(b'"kind":"(%s)"' % "|".join(OLDER_NAMES).encode())


def todays_faults(faults: str) -> str:
    """Converts faults that are separated by commas or spaces."""
    return re.sub(r"[^,\s]+", lambda fault: normal_fault(fault[0]), with_joined_ports(faults))


def rename_in_spec(spec: Any) -> None:
    """Converts the JSON data of a spec."""
    for field in spec.keys() & IN_SPEC:
        spec[field] = [*map(normal_fault, spec[field])]


def with_todays_kinds(faults: Iterable[FaultRecord], plan: Plan | None) -> Iterator[FaultRecord]:
    """The plan is converted already, so an older name in it belongs to a plug-in."""
    planned = {step.fault.kind for step in plan.schedule} if plan else set()
    for fault in faults:
        yield fault if fault.kind in planned else replace(fault, kind=normal_fault(fault.kind))


def with_older_kinds(lines: bytes) -> bytes:
    """The lines of ``faults.jsonl`` with the names that all releases hash."""
    return _KIND.sub(lambda kind: b'"kind":"%s"' % OLDER_NAMES[kind[1].decode()].encode(), lines)
