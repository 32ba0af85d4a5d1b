"""What a fault saw while no majority could store a write."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, fields
from typing import Any

from harness.core.faults import FaultRecord
from harness.core.wording import counted

HELD_SYNCS = "held_syncs"
"""A figure in the proof of a fault that holds syncs: how many the servers have asked for."""
VOTERS_ASSUMED = "voters_assumed"
"""A figure that is present if the system has not named its voters, so that all nodes counted."""


@dataclass(frozen=True, slots=True)
class QuorumWatch:
    """The writes that began in a period. A fault stores the fields as figures of its proof.

    Attributes:
        condition: what held in the period, such as ``only 1 of 3 disks could sync``.
        since_ns, until_ns: the period, since the start of the load.
        writes, acknowledged: the writes that began, and those that also succeeded in the period.
        took_over: whether the majority afterwards acknowledged a write without the other nodes.
    """

    condition: str
    since_ns: int = 0
    until_ns: int = 0
    writes: int = 0
    acknowledged: int = 0
    took_over: bool = False

    def __str__(self) -> str:
        verb = "was" if self.acknowledged < 2 else "were"
        number = f"{self.acknowledged:,}" if self.acknowledged else "none"
        writes = counted(self.writes, "new write")
        return f"{number} of {writes} {verb} acknowledged while {self.condition}"


def watches(faults: Iterable[FaultRecord]) -> Iterator[tuple[FaultRecord, QuorumWatch]]:
    """The faults that took effect and watched the writes, each with what it saw."""
    names = {it.name for it in fields(QuorumWatch)}
    for fault in faults:
        figures: Any = fault.took_effect.figures
        if fault.took_effect.holds and names <= figures.keys():
            yield fault, QuorumWatch(**{it: figures[it] for it in names})


def watch_words(faults: Iterable[FaultRecord], *, broken: bool = False) -> Iterator[str]:
    """A remark for each condition of watched writes. ``broken`` means a violation."""
    by_condition: defaultdict[str, dict[str, QuorumWatch]] = defaultdict(dict)
    assumed = set[str]()
    for fault, watch in watches(faults):
        if watch.acknowledged and VOTERS_ASSUMED in fault.took_effect.figures:
            assumed.add(watch.condition)
        by_condition[watch.condition][fault.id] = watch
    for condition, by_fault in by_condition.items():
        acknowledging = [seen for seen in by_fault.values() if seen.acknowledged]
        total = QuorumWatch(
            condition,
            writes=sum(seen.writes for seen in by_fault.values()),
            acknowledged=sum(seen.acknowledged for seen in acknowledging),
        )
        words = f"{total} ({', '.join(by_fault)})."
        if acknowledging and not any(seen.took_over for seen in acknowledging):
            words += " No failover followed in time."
        if condition in assumed and not broken:
            words += " This may be correct if some nodes do not vote, which members() would show."
        if broken and not acknowledging:
            words += " Writes that began during the injection are not counted."
        yield words[0].upper() + words[1:]
