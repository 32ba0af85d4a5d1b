"""What the reads of a history prove. Transactions are identified by their places in the history."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from harness.checker.transactions.flaws import Flaw, FlawKind
from harness.checker.transactions.levels import RW, WW
from harness.checker.transactions.steps import WRITES, steps_of
from harness.core.errors import UsageError
from harness.core.operations import Operation, Outcome
from harness.core.transactions import DELETE, INIT
from harness.core.values import Value, show

INITIAL = -1
"""Stands for the writer of the initial state."""


class Edge(NamedTuple):
    """A dependency: ``before`` must come before ``after``.

    ``assumed`` means that it holds only for an order of writes that no read shows.
    """

    before: int
    after: int
    kind: str
    key: Value = None
    assumed: bool = False


class Chain(NamedTuple):
    """Successive versions of a key: the first and the last writer, and the readers of the last.

    With ``absent``, it is instead one transaction whose query did not find this key.
    """

    first: int
    last: int
    readers: Sequence[int] = ()
    absent: Value = None


class Facts:
    """The dependencies between the transactions of a history, and the flaws in their reads.

    A transaction with an unknown outcome has committed if one of its writes was read. Otherwise it
    is left out, because it may have aborted.

    Attributes:
        committed: whether each transaction is known to have committed.
        writer: (key, value) → the transaction that wrote it.
        writes: key → transaction → the values that it wrote, in its order.
        initial, inits: the registers before the first transaction, and the calls that give them.
        reads: for each transaction, the key and the writer of each version that it read.
        chains: for each key whose order of writes is partly unknown, the parts that are known.
        versions: the same with one chain for each version, because levels that allow lost updates
            also allow a write between two versions of a chain.
        gaps: for each key and query that did not find it, the query and the versions that match.
            It is unknown whether the query came before or after them.
        witness: for each list, the transaction whose read shows the order of its elements.
        repeated: the keys and values that were written again, each with its second writer.
        saw_unconfirmed: whether a read returned a write that was not acknowledged.
    """

    def __init__(self, transactions: Sequence[Operation]) -> None:
        """Indexes the writes."""
        self.transactions = transactions
        self.committed = [it.outcome is Outcome.OK and it.call.f != INIT for it in transactions]
        self.writer: dict[tuple[Value, Value], int] = {}
        self.writes: dict[Value, dict[int, list[Value]]] = defaultdict(dict)
        self.initial: dict[Value, Value] = {}
        self.inits = [at for at, it in enumerate(transactions) if it.call.f == INIT]
        self.edges: list[Edge] = []
        self.flaws: list[Flaw] = []
        self.reads: dict[int, list[tuple[Value, int]]] = defaultdict(list)
        self.chains: dict[Value, list[Chain]] = {}
        self.versions: dict[Value, list[Chain]] = {}
        self.gaps: dict[Value, list[Chain]] = {}
        self.witness: dict[Value, int] = {}
        self.repeated: dict[tuple[Value, Value], int] = {}
        self.saw_unconfirmed = False
        for place, transaction in enumerate(transactions):
            for name, key, value in steps_of(transaction):
                if name in WRITES:
                    self._index(place, key, None if name == DELETE else value)

    def _index(self, place: int, key: Value, value: Value) -> None:
        if self.transactions[place].call.f == INIT:
            self.initial[key], place = value, INITIAL
        else:
            self.writes[key].setdefault(place, []).append(value)
        other = self.writer.get((key, value))
        if other is None or self.aborted(other):  # A client may repeat an aborted transaction.
            self.writer[key, value] = place
        elif not self.aborted(place):
            self.repeated.setdefault((key, value), place)

    def require_unique_writes(self) -> None:
        """Raises UsageError if a value was written twice."""
        for (key, value), place in self.repeated.items():
            raise UsageError(
                f"{show(value)} was written twice to {show(key)}, the second time in event "
                f"{self.transactions[place].index}. Isolation levels can be checked only if all "
                "writes of a key have different values"
            )

    def needed_for(self, edge: Edge) -> Iterable[int]:
        """Further transactions without which a dependency cannot be shown."""
        if edge.key in self.witness:
            return [self.witness[edge.key]] if edge.kind == WW else []
        reads = self.reads.get(edge.before, ())
        return [it for key, it in reads if key == edge.key and edge.kind == RW and it != INITIAL]

    def aborted(self, place: int) -> bool:
        """Whether a transaction is known to have taken no effect."""
        return place != INITIAL and self.transactions[place].outcome is Outcome.FAIL

    def acknowledged(self, place: int) -> bool:
        """Whether the client was told that a transaction committed."""
        return self.transactions[place].outcome is Outcome.OK

    def answered(self) -> Iterable[int]:
        """The transactions whose reads are known."""
        return [place for place, it in enumerate(self.committed) if it and self.acknowledged(place)]

    def saw(self, writer: int) -> None:
        """Records that a write of this transaction was read."""
        if writer != INITIAL and not self.acknowledged(writer):
            self.saw_unconfirmed = True
            self.committed[writer] = not self.aborted(writer)

    def depend(self, before: int, after: int, kind: str, key: Value) -> None:
        """Adds a dependency, unless it is trivial."""
        if before not in (after, INITIAL):
            self.edges.append(Edge(before, after, kind, key))

    def flaw(self, kind: FlawKind, key: Value, value: Value, *transactions: int) -> None:
        """Adds a flaw."""
        real = dict.fromkeys(it for it in transactions if it != INITIAL)
        self.flaws.append(Flaw(kind, tuple(real), key, value))
