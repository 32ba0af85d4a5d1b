"""Finds a rare event that came before each breach of a rule, such as a restart or a snapshot.

A rule shows what a node does wrong. This event shows when it does so.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from math import inf

from harness.core.units import SECOND
from harness.core.wording import counted
from harness.optional.raft_rules.cluster import Node
from harness.optional.raft_rules.rule import (
    AGREEMENT,
    STEP_NS,
    Breach,
    Hint,
    Rules,
    Strength,
    typical,
)
from harness.traces.shapes import Fields

CHANCE = 0.02
"""An event is named only if the chance of a coincidence is below this."""
SAMPLE_EVERY = 16
"""One in this number of messages shows how often nodes work after an event by chance."""
LEAST_SAMPLES = 50
MOST_EVENTS = 2
MOST_MOMENTS = 8
"""Later breaches are ignored, because they may be consequences of the first ones."""

EVENTS = {
    "boot": "restarted",
    "role": "become the leader",
    "stepped-down": "stepped down as the leader",
    "config": "changed its voters",
    "snapshot": "taken a snapshot",
    "installed": "got a snapshot from a leader",
    "truncated": "replaced the end of its log",
    "transfer": "begun to transfer its leadership",
}
"""The id of a rare event → what the node has done."""

LASTING = ("installed", "truncated")
"""Events that can leave a wrong state until the next restart."""

WINDOWS = {"Just before": STEP_NS, "Shortly before": SECOND // 3, "Since its start": inf}

Moment = tuple[str, int]
"""A node and a time."""


class Coincidences(Rules):
    """Notes the rare events of each node, and a sample of its ordinary steps."""

    def _start(self) -> None:
        self._times: defaultdict[str, dict[str, list[int]]] = defaultdict(dict)
        """Node → the id of an event → its times."""
        self._samples: list[Moment] = []
        self._leading: defaultdict[str, list[int]] = defaultdict(list)
        """Node → when it began to lead and when it stopped, in turns."""
        self._messages = 0

    def _note(self, t: int, node: Node, did: str) -> None:
        self._times[node.name].setdefault(did, []).append(t)

    def on_boot(self, t: int, node: Node, _line: Fields) -> None:
        """Notes a restart."""
        if node.booted:
            self._note(t, node, "boot")
        changes = self._leading[node.name]
        if node.role == "leader":
            changes.append(t)

    def on_role(self, t: int, node: Node, line: Fields) -> None:
        """Notes the begin or the end of a leadership."""
        if (leads := line["role"] == "leader") != (node.role == "leader"):
            self._note(t, node, "role" if leads else "stepped-down")
            self._leading[node.name].append(t)

    def on_config(self, t: int, node: Node, line: Fields) -> None:
        """Notes a change of the voters."""
        if {*line["voters"]} != {*self.cluster.voters(node)}:
            self._note(t, node, "config")

    def on_snapshot(self, t: int, node: Node, line: Fields) -> None:
        """Notes a snapshot that a node has taken itself."""
        if node.log.term(line["index"]) == line["term"]:
            self._note(t, node, "snapshot")

    def on_apply(self, t: int, node: Node, line: Fields) -> None:
        """Notes a snapshot of a leader."""
        if line["index"] > node.commit:
            self._note(t, node, "installed")

    def on_durable(self, t: int, node: Node, line: Fields) -> None:
        """Notes a conflict. The node had removed the entries from its memory a moment earlier."""
        if line["log"] and line["from"] <= node.log.last:
            self._note(t - STEP_NS // 2, node, "truncated")

    def on_operator(self, t: int, node: Node, line: Fields) -> None:
        """Notes a transfer."""
        if (line["request"], line["result"]) == ("transfer", "ok"):
            self._note(t, node, "transfer")

    def on_message(self, t: int, node: Node, _line: Fields) -> None:
        """Takes a sample."""
        self._messages += 1
        if self._messages % SAMPLE_EVERY == 0:
            self._samples.append((node.name, t))

    def during(self, node: str, since: int, until: int) -> list[str]:
        """The events of a node in a period, as clauses."""
        return [
            EVENTS[did]
            for did, times in self._times[node].items()
            if bisect_left(times, since) < bisect_right(times, until)
        ]

    def explain(self, breaches: Sequence[Breach]) -> Breach:
        """The typical breach of a rule, with hints at the rare events before its breaches."""
        first = typical(breaches)
        moments = [*dict.fromkeys((it.node, it.t) for it in (first, *breaches) if it.node)]
        # The breach may be such an event itself, or already have a hint about it.
        known = {it.id for it in first.hints} | {line["e"] for _, line in first.lines[-1:]}
        events = [it for it in self._shared(moments[:MOST_MOMENTS]) if it.id not in known]
        return replace(first, hints=(*first.hints, *events))

    def _shared(self, moments: Sequence[Moment]) -> list[Hint]:
        """The rare events that best fit these moments."""
        roles = {self._leads(it) for it in moments}
        samples = [it for it in self._samples if self._leads(it) in roles]
        if len(samples) < LEAST_SAMPLES:
            return []
        found = []
        for did in self._times[moments[0][0]]:
            for when, window in WINDOWS.items():
                hits = [(it[0], self._before(it, did, window)) for it in moments]
                fitting = [it for it in hits if it[1] is not None]
                if hits[0] not in fitting or len(fitting) < AGREEMENT * len(hits):
                    continue
                # A single case fits one of all events and windows too easily.
                is_single = len({*fitting}) == 1 and window > STEP_NS
                if is_single or (window == inf and did not in LASTING):
                    continue
                usual = sum(self._before(it, did, window) is not None for it in samples)
                chance = ((usual + 1) / (len(samples) + 1)) ** len({*fitting})
                found.append((chance, when, did, len({*fitting})))
        best: dict[str, str] = {}
        for chance, when, did, count in sorted(found):
            if chance < CHANCE:
                cases = f", as in {counted(count - 1, 'more case')}" if count > 1 else ""
                best.setdefault(did, f"{when}, {moments[0][0]} had {EVENTS[did]}{cases}.")
        return [Hint(did, Strength.USUAL, text) for did, text in best.items()][:MOST_EVENTS]

    def _leads(self, moment: Moment) -> bool:
        return bisect_right(self._leading[moment[0]], moment[1]) % 2 == 1

    def _before(self, moment: Moment, did: str, window: float) -> int | None:
        """The time of the last such event within a window before a moment, unless it restarted."""
        node, t = moment
        last, started = (self._last(node, it, t) for it in (did, "boot"))
        is_recent = last is not None and t - last <= window and (started or -inf) <= last
        return last if is_recent else None

    def _last(self, node: str, did: str, t: int) -> int | None:
        times = self._times[node].get(did, ())
        place = bisect_right(times, t)
        return times[place - 1] if place else None
