"""The levels that say which writes a read must see (Biswas and Enea 2019).

If a transaction has seen a writer of a key, and reads this key from another writer, then the first
writer comes before the second one.

``read-atomic``, ``causal`` and ``prefix`` are checked only if they are promised, because their
checks take quadratic time. For the first two, the proof is weaker. The replay confirms only read
committed, and the check has found no cycle that these levels forbid.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from harness.checker.transactions.facts import INITIAL, Edges, Facts
from harness.checker.transactions.graph import Graph
from harness.checker.transactions.levels import WW
from harness.columns.arrays import Numbers
from harness.columns.lazy import np
from harness.core.isolation import CAUSAL, READ_COMMITTED


def order_with_visibility(graph: Graph) -> Numbers | None:
    """An order of commits that also respects what each transaction has seen. None if there is none.

    The graph must have no cycle. At read committed, a read has seen only the writers of the earlier
    reads in its transaction.
    """
    before, after = np.fromiter(_required(graph), (np.int64, 2)).T
    if (after == INITIAL).any():
        return None
    graph = Graph(graph.facts, graph.level, [Edges(WW, before, after, assumed=True)])
    return None if graph.has_cycle else graph.order


def _required(graph: Graph) -> Iterator[tuple[int, int]]:
    facts, (base, keeps_sessions) = graph.facts, graph.level
    previous: dict[int, int] = {}
    if keeps_sessions:
        sessions = facts.sessions
        previous.update(zip(sessions.after.tolist(), sessions.before.tolist(), strict=True))
    writers, reads_of = _writers(facts), _reads(facts)
    passed_on: dict[int, int] = {}  # transaction → a bit for each one that its successors see
    for reader in graph.committed(graph.order).tolist():
        facts.budget.check()
        reads = reads_of.get(reader, ())
        session = passed_on[previous[reader]] if reader in previous else 0
        seen = 0 if base == READ_COMMITTED else session
        for _, writer in reads:
            if writer != INITIAL and base != READ_COMMITTED:
                seen |= passed_on[writer] if base == CAUSAL else 1 << writer
        passed_on[reader] = (seen if base == CAUSAL else session) | 1 << reader
        for key, writer in reads:
            others = seen & writers.get(key, 0)
            while others:
                other = others.bit_length() - 1
                others ^= 1 << other
                if other != writer:
                    yield other, writer
            seen |= 0 if writer == INITIAL else 1 << writer


def _writers(facts: Facts) -> Mapping[int, int]:
    """For each key, a bit for each transaction that writes it."""
    table, found = facts.transactions, defaultdict[int, int](int)
    keys, owners = table.key[table.is_write].tolist(), table.owner[table.is_write].tolist()
    for key, owner in zip(keys, owners, strict=True):
        found[key] |= 1 << owner
    return found


def _reads(facts: Facts) -> Mapping[int, Sequence[tuple[int, int]]]:
    """For each transaction, the key and the writer of each version that it read, in its order."""
    table, (steps, writers) = facts.transactions, facts.reads
    rows = np.stack((table.owner[steps], table.key[steps], writers), axis=1)
    found = defaultdict(list)
    for reader, key, writer in rows[table.position[steps].argsort()].tolist():
        found[reader].append((key, writer))
    return found
