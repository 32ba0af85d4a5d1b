"""What all kinds of steps have in common."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Annotated, Self

import msgspec

from harness.nemesis.walk.walker import Walker, listed

Place = Annotated[int, msgspec.Meta(ge=0)]
"""A node, as its place in :attr:`Walker.order`."""


class Step(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, tag_field="does"):
    """One step. Any sequence of steps stays within what a replicated system must survive.

    Attributes:
        nodes: the nodes that it is about.
        way: a key of :data:`~harness.nemesis.walk.ways.WAYS`, if it injects a fault.
        number: identifies it in the story, and survives shrinking.
        episode: the name of the move for which it was drawn.
        owed: the demands on which it has insisted. A repetition insists on them too, even without
            the steps in which the system has shown that it can meet them.
    """

    nodes: tuple[Place, ...] = ()
    way: str = ""
    number: int = 0
    episode: str = ""
    owed: tuple[str, ...] = ()

    @property
    def kind(self) -> str:
        return str(self.__struct_config__.tag)

    @property
    def ways(self) -> set[str]:
        """All ways that the step uses."""
        return {self.way} - {""}

    def is_possible(self, walker: Walker) -> bool:  # noqa: ARG002
        """The precondition. A walk skips the step if it does not hold."""
        return True

    async def take(self, walker: Walker) -> Self | None:
        """Acts, waits for the step's condition, and tells what happened.

        A step that has left a choice open returns the step that repeats what it did.
        """
        raise NotImplementedError

    def situation(self, walker: Walker) -> str:
        """Describes the step without names, so that reports can count the different ones."""
        has_leader = walker.leader in walker.nodes_at(self.nodes)
        return f"{self.kind} {self.way}{' with the leader' * has_leader}".strip()

    def subject(self, order: Sequence[str]) -> str:
        """What the step is, as the end of "The failure needs …". ``order`` names the places."""
        raise NotImplementedError

    def names(self, order: Sequence[str]) -> str:
        """Its nodes, for a sentence."""
        return listed(order[place] for place in self.nodes)

    def simpler(self) -> Iterator[Self]:
        """Steps that do less, or that are easier to repeat by hand. The most telling is first."""
        return iter(())

    def freer(self, walker: Walker) -> Self:  # noqa: ARG002
        """The step without the choices that an earlier run has made, if these may not work now."""
        return self

    def moved(self, places: Mapping[int, int]) -> Self | None:
        """The step on a cluster that has only these places. None if it would have no node."""
        nodes = tuple(places[node] for node in self.nodes if node in places)
        return self.but(nodes=nodes) if nodes or not self.nodes else None

    def but(self, **changes: object) -> Self:
        """A copy with other values."""
        return msgspec.structs.replace(self, **changes)


class NodeStep(Step, frozen=True, kw_only=True):
    """A step about exactly one node."""

    nodes: tuple[Place]

    def node(self, walker: Walker) -> str:
        return walker.order[self.nodes[0]]
