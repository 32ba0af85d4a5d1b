"""Shapes of partitions: pure functions from an order of nodes to the links that are cut.

The order is a random permutation of all nodes. For shapes that need the leader, the leader comes
first.

A *front* is a set of directed links that are cut together, such as all links from one side to the
other. A partition into two sides has two fronts, one for each direction, or only one if it is
one-way. A partition counts as effective only if it drops packets on each of its fronts.
"""

from __future__ import annotations

import random
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace

from harness.core.cluster import Link
from harness.core.protocols import Variant
from harness.nemesis.selectors import bracket, majority, minority

ONE_WAY = "one-way-"
RANDOM = "random"
_RING = "majority-ring"


TWO_WAY: Mapping[str, Variant] = {
    "halves": Variant("one half of the nodes against the other"),
    "one": Variant("one node against all others"),
    # Early, because the old leader loses its majority, and the other side can elect a new one.
    "leader": Variant("the leader against all others", every_second=True, early=True),
    "leader-minority": Variant(
        "a minority with the leader against the rest", least_nodes=3, every_second=True, early=True
    ),
    "leader-majority": Variant(
        "a majority with the leader against the rest", least_nodes=3, every_second=True
    ),
    "bridge": Variant(
        "two sides that are connected only by one node, which is not the leader", least_nodes=3
    ),
    _RING: Variant("every node reaches a majority, and each a different one", least_nodes=4),
}

SHAPES: Mapping[str, Variant] = {
    **TWO_WAY,
    **{
        f"{ONE_WAY}{name}": replace(
            shape,
            words=f"{shape.words}, in one direction only",
            early=False,
            # Three nodes can form a one-way ring: each receives only from the one before it.
            least_nodes=min(3, shape.least_nodes),
        )
        for name, shape in TWO_WAY.items()
    },
    "all": Variant("every node against all others", by_name=True),
    RANDOM: Variant("random directed links, at least one at every node"),
}


@dataclass(frozen=True, slots=True)
class Cut:
    """A partition: a shape that was applied to certain nodes.

    Attributes:
        groups: the sides, if the shape has sides.
        fronts: the cut links. Links that are cut together are in the same set.
        picture: the cut as text: ``n1 n2 | n3 n4 n5``.
        detail: what the picture does not show: ``one way: n1 cannot send``.
    """

    groups: tuple[tuple[str, ...], ...] = ()
    fronts: tuple[frozenset[Link], ...] = ()
    picture: str = ""
    detail: str = ""

    @property
    def links(self) -> frozenset[Link]:
        """All directed links that are cut."""
        return frozenset().union(*self.fronts)

    @property
    def drops(self) -> Mapping[str, frozenset[str]]:
        """For each node, the nodes whose packets do not reach it.

        Nodes that receive everything are left out.
        """
        receivers = sorted({receiver for _, receiver in self.links})
        return {
            node: frozenset(start for start, end in self.links if end == node) for node in receivers
        }

    def words(self, leader: str | None) -> str:
        """The cut as text, with the leader if it is known: ``n1 n2 | n3 n4 n5 (leader was n2)``."""
        return self.picture + bracket(self.detail, leader=leader)


def between(senders: Iterable[str], receivers: Iterable[str]) -> frozenset[Link]:
    """All directed links from one side to the other."""
    ends = tuple(receivers)
    return frozenset((start, end) for start in senders for end in ends if start != end)


def across(one: Collection[str], other: Collection[str]) -> frozenset[Link]:
    """All directed links between two sides, in both directions."""
    return between(one, other) | between(other, one)


def around(node: str, nodes: Iterable[str]) -> frozenset[Link]:
    """All directed links from and to one node."""
    return across((node,), tuple(nodes))


def lay(shape: str, order: tuple[str, ...], way: str) -> Cut:
    """Applies a shape to nodes. For the random shape, use :func:`random_cut` instead.

    ``way`` is ``both``, ``out`` (the first side cannot send) or ``in`` (it cannot receive).
    """
    plain = shape.removeprefix(ONE_WAY)
    if plain == _RING:
        return _ring(order, way)
    if plain == "all":
        return Cut(tuple((it,) for it in order), (between(order, order),), " | ".join(order))
    size, few, many = len(order), minority(len(order)), majority(len(order))
    counts = {"halves": size // 2, "leader-minority": few, "leader-majority": many, "bridge": few}
    count = counts.get(plain, 1)
    # The leader comes first in the order, so it is never the bridge. As the bridge it would still
    # reach every node, and the partition would have no effect.
    bridge = order[-1:] if plain == "bridge" else ()
    first, second = order[:count], order[count : size - len(bridge)]
    return apart(first, second, way, bridge)


def apart(
    first: tuple[str, ...], second: tuple[str, ...], way: str, bridge: tuple[str, ...] = ()
) -> Cut:
    """Separates two sides. The nodes of ``bridge`` reach both."""
    sent, received = between(first, second), between(second, first)
    named = " ".join(first)
    fronts, detail = {
        "both": ((sent, received), ""),
        "out": ((sent,), f"one way: {named} cannot send"),
        "in": ((received,), f"one way: {named} cannot receive"),
    }[way]
    spanned = [f"{node} reaches both" for node in bridge]
    return Cut(
        groups=(first, second),
        fronts=fronts,
        picture=f"{named} | {' '.join(second)}",
        detail="; ".join(filter(None, [*spanned, detail])),
    )


def _ring(order: tuple[str, ...], way: str) -> Cut:
    """A partition in which every node reaches a different majority (which includes the node)."""
    size = len(order)
    others = majority(size) - 1
    if way == "both":
        steps = set(range(1, (others + 1) // 2 + 1))
        if others % 2 and size % 2 == 0:
            # With an even number of nodes, the odd neighbour is the node opposite in the ring. With
            # an odd number there is no such node, and each node reaches one more.
            steps = {*range(1, others // 2 + 1), size // 2}
        open_steps = steps | {size - step for step in steps}
        detail = f"ring: each reaches {len(open_steps)} others"
    else:
        open_steps = set(range(1, others + 1))
        senders = f"{others} nodes" if others > 1 else "node"
        detail = f"one-way ring: each receives from the {senders} before it"
    cut = frozenset(
        (order[(place - step) % size], order[place])
        for place in range(size)
        for step in range(1, size)
        if step not in open_steps
    )
    return Cut((order,), (cut,), " ".join(order), detail)


def random_links(rng: random.Random, nodes: tuple[str, ...]) -> tuple[Link, ...]:
    """Chooses directed links to cut: about 40 %, and at least one at every node.

    If all links of the leader stayed open, the partition could have no effect.
    """
    links = [(start, end) for start in nodes for end in nodes if start != end]
    chosen = {link for link in links if rng.random() < 0.4}
    for node in nodes:
        if not any(node in link for link in chosen):
            other = rng.choice([item for item in nodes if item != node])
            chosen.add(rng.choice([(node, other), (other, node)]))
    return tuple(sorted(chosen))


def random_cut(nodes: tuple[str, ...], links: Iterable[Link]) -> Cut:
    """A partition that cuts these directed links, as :func:`random_links` has chosen them."""
    cut = frozenset(links)
    pairs = [
        f"{start}{'↔' if (end, start) in cut else '→'}{end}"
        for start, end in sorted(cut)
        if (end, start) not in cut or start < end
    ]
    total = len(nodes) * (len(nodes) - 1)
    shown = " ".join(pairs) if len(pairs) <= 6 else f"{len(cut)} of {total} links"
    return Cut((), (cut,), shown, "cut at random")
