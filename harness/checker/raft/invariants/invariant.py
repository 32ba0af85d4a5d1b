"""The base class of all invariants, which records violations."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import ClassVar

from harness.checker.anomalies.results import SHOWN
from harness.checker.raft.saved import Saved
from harness.core.verdict import Anomaly, Moment
from harness.traces.node import NodeView
from harness.traces.replay import Replay

Step = tuple[int, str, str]
"""An event that proves a violation: its time, its node, and what the node did."""


@dataclass(slots=True)
class Invariant:
    """An invariant and its violations. The first :data:`SHOWN` violations are kept in full.

    Subclasses observe the lines of ``cluster`` (:meth:`Replay.watch`). Its clock error must not
    cause a violation.

    Attributes:
        unseen: nodes without a trace. They are assumed to have behaved correctly.
        torn: nodes whose disks were truncated by a fault.
        found: each violation, with the log index of the write that was wrongly acknowledged.
        lacks: why the traces cannot prove the invariant. Empty if they can.
    """

    name: ClassVar[str]
    description: ClassVar[str]

    cluster: Replay[NodeView]
    saved: Saved
    unseen: frozenset[str]
    torn: frozenset[str]
    checked: int = 0
    count: int = 0
    found: list[tuple[Anomaly, int | None]] = field(default_factory=list)
    lacks: str = ""

    def report(
        self,
        kind: str,
        sentence: str,
        *,
        at: tuple[int, str] | None = None,
        index: int | None = None,
        steps: Sequence[Step] = (),
        entry: tuple[int, int] | None = None,
        unless: Callable[[], bool] | None = None,
    ) -> None:
        """Records a violation. ``entry`` is the (index, term) of the log entry that it is about.

        ``at`` is its time and its node. The default is those of the current line.

        Pass ``unless`` if the violation is that an event of another node is missing. It returns
        whether the event has arrived, and is called after all events that may be earlier.
        """
        t, node = at or self.cluster.current
        anomaly = None
        if len(self.found) < SHOWN:
            anomaly = Anomaly(
                kind,
                sentence,
                steps=tuple(f"{who} {did} at {at / 1e9:.3f} s." for at, who, did in steps)
                or (sentence,),
                at_ns=t,
                moments=tuple(Moment(who, at) for at, who, _ in steps) or (Moment(node, t),),
                disks=tuple(it.disk(*entry) for it in self.cluster.nodes.values()) if entry else (),
                nodes=(node,),
            )

        def keep() -> None:
            self.count += 1
            if anomaly and len(self.found) < SHOWN:
                self.found.append((anomaly, index))

        self.cluster.suspect(t, unless, keep)

    def words(self) -> str:
        """Says what was checked, for the reason of the verdict: ``12 terms with a leader``."""
        raise NotImplementedError
