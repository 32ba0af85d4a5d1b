"""The rule that a message arrives as it was sent."""

from __future__ import annotations

from collections import defaultdict
from itertools import islice

from harness.checker.diagnosis.cluster import Cluster, Fields, Node
from harness.checker.diagnosis.rule import Rules
from harness.core import causes
from harness.core.run import RunRecord

ENVELOPE = frozenset({"t", "node", "e", "to", "from"})
CHECKSUMS = ("content", "sum")
RECENT = 50
"""A changed message is compared with this many of its sender's last messages."""


class Wire(Rules):
    """A node receives only messages that their sender has sent."""

    def __init__(self, cluster: Cluster, record: RunRecord) -> None:
        super().__init__(cluster, record)
        self._sent: defaultdict[tuple[str, str], dict[tuple[object, ...], None]] = defaultdict(dict)
        """(sender, kind) → the values of each message."""
        self._fields: dict[str, tuple[str, ...]] = {}

    def on_message(self, t: int, node: Node, line: Fields) -> None:
        """Notes a message that is sent, and checks one that arrives."""
        kind = line["kind"]
        if kind not in self._fields:
            self._fields[kind] = tuple(it for it in line if it not in ENVELOPE)
        fields = self._fields[kind]
        values = tuple(map(line.get, fields))
        if "to" in line:
            self._sent[node.name, kind][values] = None
            return
        sent = self._sent[line["from"], kind]
        if values in sent:
            return
        differences = (
            [it for it in zip(fields, other, values, strict=True) if it[1] != it[2]]
            for other in islice(reversed(sent), RECENT)
        )
        changed = min(differences, key=len, default=[])
        if 0 < len(changed) <= 2:
            how = " and ".join(
                "another content" if name in CHECKSUMS else f"{name} {new} instead of {old}"
                for name, old, new in changed
            )
            self.report(
                causes.CHANGED_MESSAGE,
                t,
                "A message changed between its sender and its receiver, so it was encoded or "
                "decoded wrongly, or damage was not noticed.",
                f"{node.name} handled a message “{kind}” that {line['from']} had never sent. "
                f"Compared with the most similar one, it has {how}.",
                unless=lambda: values in sent,
            )
