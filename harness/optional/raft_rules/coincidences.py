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
        """Hints at the events that came before the first moment and most of the others.

        The samples in the same role (leader or not) show how likely that is by chance.
        """
        roles = {self._leads(moment) for moment in moments}
        samples = [sample for sample in self._samples if self._leads(sample) in roles]
        if len(samples) < LEAST_SAMPLES:
            return []
        first_node, _ = moments[0]
        found = []
        for event in self._times[first_node]:
            for when, window in WINDOWS.items():
                hits = [(moment[0], self._before(moment, event, window)) for moment in moments]
                fitting = [(node, t) for node, t in hits if t is not None]
                if hits[0] not in fitting or len(fitting) < AGREEMENT * len(hits):
                    continue
                occurrences = len({*fitting})
                # A single case fits one of all events and windows too easily.
                is_single = occurrences == 1 and window > STEP_NS
                if is_single or (window == inf and event not in LASTING):
                    continue
                by_chance = sum(self._before(it, event, window) is not None for it in samples)
                chance = ((by_chance + 1) / (len(samples) + 1)) ** occurrences
                found.append((chance, when, event, occurrences))
        best: dict[str, str] = {}
        for chance, when, event, occurrences in sorted(found):
            if chance < CHANCE:
                cases = (
                    f", as in {counted(occurrences - 1, 'more case')}" if occurrences > 1 else ""
                )
                best.setdefault(event, f"{when}, {first_node} had {EVENTS[event]}{cases}.")
        return [Hint(event, Strength.USUAL, text) for event, text in best.items()][:MOST_EVENTS]

    def _leads(self, moment: Moment) -> bool:
        return bisect_right(self._leading[moment[0]], moment[1]) % 2 == 1

    def _before(self, moment: Moment, did: str, window: float) -> int | None:
        """The time of the node's last event ``did`` before a moment.

        None if the event is older than ``window``, or if the node has restarted since.
        """
        node, t = moment
        last = self._last(node, did, t)
        started = self._last(node, "boot", t)
        is_recent = last is not None and t - last <= window and (started or -inf) <= last
        return last if is_recent else None

    def _last(self, node: str, did: str, t: int) -> int | None:
        times = self._times[node].get(did, ())
        place = bisect_right(times, t)
        return times[place - 1] if place else None
