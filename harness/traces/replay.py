"""Follows the state of all nodes through their traces, and shows each line to observers."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Generic, TypeVar

from harness.traces.node import NodeView
from harness.traces.reader import TraceDamage, TraceLine
from harness.traces.shapes import BETWEEN_NODES, Fields

N = TypeVar("N", bound=NodeView)


@dataclass
class Replay(Generic[N]):
    """The nodes of a run, as far as their traces have been read.

    Attributes:
        origin_ns: is subtracted from the time of each line.
        uncertainty_ns: lines of two nodes that are closer than this may be in the wrong order.
        lines: the number of lines so far.
        current: the time and the node of the line that is being read.
    """

    nodes: Mapping[str, N]
    origin_ns: int = 0
    uncertainty_ns: int = 0
    lines: int = 0
    current: tuple[int, str] = (0, "")

    def __post_init__(self) -> None:
        self._suspected: deque[tuple[int, Callable[[], bool], Callable[[], None]]] = deque()
        self._methods: dict[str, dict[str, list[Callable[[int, N, Fields], None]]]] = {
            when: defaultdict(list) for when in ("sent", "got", "on", "after")
        }

    def watch(self, *observers: object) -> None:
        """Adds observers. Their methods get the time, the node and the fields of a line.

        ``on_E`` is called before an event E changes the node, and ``after_E`` afterwards.
        ``sent_K`` and ``got_K`` are called for a message of kind K, before ``on_message``.
        """
        for observer in observers:
            for name in dir(type(observer)):
                when, _, what = name.partition("_")
                if what and when in self._methods:
                    self._methods[when][what.replace("_", "-")].append(getattr(observer, name))

    def line(self, line: TraceLine) -> None:
        """Processes the next line of :func:`~harness.traces.reader.merged`.

        Raises:
            TraceDamage: no node can have written this line, so the lines after it prove nothing.
        """
        self.lines += 1
        t, event, fields, methods = line.t - self.origin_ns, line.e, line.fields, self._methods
        if self._suspected:
            self.settle(t)
        node = self.nodes.get(line.node)
        if node is None or not (node.booted or event == "boot"):
            raise TraceDamage(f"the trace of {line.node} does not begin with a boot event")
        if line.flaw:
            raise TraceDamage(line.flaw)
        self.current = t, line.node
        if event == "message":
            way, peers = ("sent", fields["to"]) if "to" in fields else ("got", (fields["from"],))
            for peer in peers:
                if peer not in self.nodes and fields["kind"] in BETWEEN_NODES:
                    raise TraceDamage(f"a message of {line.node} names the unknown node {peer}")
            for method in methods[way][fields["kind"]]:
                method(t, node, fields)
        for method in methods["on"][event]:
            method(t, node, fields)
        node.change(t, fields)
        for method in methods["after"][event]:
            method(t, node, fields)

    def voters(self, node: NodeView) -> tuple[str, ...]:
        """The voters according to a node. All nodes vote if its trace has no configuration."""
        return node.configs[-1][1] if node.configs else tuple(self.nodes)

    def suspect(
        self, t: int, unless: Callable[[], bool] | None, confirm: Callable[[], None]
    ) -> None:
        """Calls ``confirm``, unless an event of another node refutes a suspicion from time ``t``.

        Because of the clock error, this event may still come. ``unless`` returns whether it has.
        """
        if unless is not None and self.uncertainty_ns:
            self._suspected.append((t, unless, confirm))
        else:
            confirm()

    def settle(self, t: float) -> None:
        """Decides about the suspicions that no event from time ``t`` on can refute."""
        while self._suspected and self._suspected[0][0] + self.uncertainty_ns < t:
            _, is_refuted, confirm = self._suspected.popleft()
            if not is_refuted():
                confirm()
