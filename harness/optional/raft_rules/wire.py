"""The rule that a message arrives as it was sent."""

from __future__ import annotations

from collections import defaultdict
from itertools import islice

from harness.core.values import freeze
from harness.optional.raft_rules.cluster import Node
from harness.optional.raft_rules.properties import Rule
from harness.optional.raft_rules.rule import ENVELOPE, Rules
from harness.traces.shapes import Fields

CHECKSUMS = ("content", "sum")
RECENT = 50
"""A changed message is compared with this many of its sender's last messages."""
MOST_CHANGED_FIELDS = 2
"""A message that differs from each of them in more fields is not reported."""


class Wire(Rules):
    """A node receives only messages that their sender has sent."""

    def _start(self) -> None:
        self._sent: defaultdict[tuple[str, str], dict[tuple[object, ...], None]] = defaultdict(dict)
        """(sender, kind) → the values of each message."""
        self._fields: dict[str, tuple[str, ...]] = {}
        """Kind of message → the names of its values."""

    def on_message(self, _t: int, node: Node, line: Fields) -> None:
        """Notes a message that is sent, and checks one that arrives."""
        kind = line["kind"]
        if kind not in self._fields:
            self._fields[kind] = tuple(it for it in line if it not in ENVELOPE)
        fields = self._fields[kind]
        values = tuple(map(line.get, fields))
        types = {*map(type, values)}
        if list in types or dict in types:  # The values must be hashable.
            values = tuple(map(freeze, values))
        if "to" in line:
            self._sent[node.name, kind][values] = None
            return
        sent = self._sent[line["from"], kind]
        if values in sent:
            return
        differences = (
            [
                (name, old, new)
                for name, old, new in zip(fields, other, values, strict=True)
                if old != new
            ]
            for other in islice(reversed(sent), RECENT)
        )
        changed = min(differences, key=len, default=[])
        if 0 < len(changed) <= MOST_CHANGED_FIELDS:
            how = " and ".join(
                "another content" if name in CHECKSUMS else f"{name} {new} instead of {old}"
                for name, old, new in changed
            )
            did = f"got a message “{kind}” that {line['from']} had never sent. "
            did += f"Compared with the most similar one, it has {how}."
            self.report(Rule.INTACT_MESSAGE, did, unless=lambda: values in sent)
