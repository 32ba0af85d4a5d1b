"""Gives faults today's names. Releases before 0.9.0 have stored the older ones."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Any

from harness.core.faults import FaultRecord
from harness.core.nemeses.names import parse_fault, with_joined_ports
from harness.core.plan import Plan
from harness.core.plugins import PLUGGED, declared

OLDER_NAMES = {
    "bandwidth": "rate",
    "concurrent-reconfig": "rivals",
    "delayed-packets": "late",
    "failed-elections": "stalemate",
    "failed-transfer": "handover",
    "follower-restart": "bounce",
    "lagging-follower": "laggard",
    "lost-responses": "answers",
    "minimal-quorum": "survivors",
    "re-election": "comeback",
    "split-vote": "steady",
    "stale-leader": "unaware",
    "stale-messages": "deposed",
    "uncommitted-tail": "backlog",
}
_TODAYS_NAMES = {older: name for name, older in OLDER_NAMES.items()}

IN_SPEC = ("nemeses", "from_all", "lasting")
"""The fields of a stored spec that can have an older name."""

_KIND = re.compile(b'"kind":"(%s)"' % "|".join(OLDER_NAMES).encode())


def todays_fault(fault: str) -> str:
    """An older name becomes today's, unless a loaded plug-in has this name."""
    parts = parse_fault(with_joined_ports(fault))
    family = parts.family
    if family in _TODAYS_NAMES and family not in {*PLUGGED["nemeses"], *declared("nemeses")}:
        family = _TODAYS_NAMES[family]
    return str(parts._replace(family=family))


def todays_faults(faults: str) -> str:
    """Converts faults that are separated by commas or spaces."""
    return re.sub(r"[^,\s]+", lambda fault: todays_fault(fault[0]), with_joined_ports(faults))


def rename_in_spec(spec: Any) -> None:
    """Converts the JSON data of a spec."""
    for field in spec.keys() & IN_SPEC:
        spec[field] = [*map(todays_fault, spec[field])]


def with_todays_kinds(faults: Iterable[FaultRecord], plan: Plan | None) -> Iterator[FaultRecord]:
    """Yields the faults with today's names.

    A name that the plan has stays. The plan is converted already, so an older name in it belongs to
    a plug-in.
    """
    planned = {step.fault.kind for step in plan.schedule} if plan else set()
    for fault in faults:
        yield fault if fault.kind in planned else replace(fault, kind=todays_fault(fault.kind))


def as_hashed(lines: bytes, plan_version: object) -> bytes:
    """The lines of ``faults.jsonl`` as they went into the digest of their run.

    Release 0.9.0, whose plans have version 4, stored today's names, but hashed the older ones.
    """
    if plan_version != 4:
        return lines
    return _KIND.sub(lambda kind: b'"kind":"%s"' % OLDER_NAMES[kind[1].decode()].encode(), lines)
