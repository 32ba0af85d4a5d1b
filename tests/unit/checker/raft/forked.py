"""Handwritten traces with messages: a cluster in which one log has forked."""

from __future__ import annotations

from tests.unit.checker.raft.lines import BOOTS, NODES, Line, commit, durable, role, vote


def message(t: int, source: str, to: str, kind: str, **fields: object) -> list[Line]:
    """The lines of a message that arrives one nanosecond later."""
    both = {"e": "message", "kind": kind, **fields}
    return [
        {"t": t, "node": source, "to": [to], **both},
        {"t": t + 1, "node": to, "from": source, **both},
    ]


def append(t: int, to: str, prev: int, prev_term: int, entries: int, known: int = 0) -> list[Line]:
    """An append of n2, the leader of term 2."""
    fields = {"prev": prev, "prev_term": prev_term, "entries": entries, "commit": known}
    return message(t, "n2", to, "append", term=2, round=1, **fields)


def confirm(t: int, source: str, index: int, term: int = 2) -> list[Line]:
    return message(t, source, "n2", "append-ok", term=term, index=index, round=1)


def elected(t: int, node: str, term: int, voter: str) -> list[Line]:
    return [
        role(t, node, "candidate", term),
        *(role(t + 1, it, "follower", term) for it in NODES if it != node),
        *message(t, node, voter, "vote", term=term, last=0, last_term=0, pre=False, transfer=False),
        vote(t + 2, voter, term, node),
        *message(t + 3, voter, node, "vote-ok", term=term, pre=False),
        role(t + 5, node, "leader", term),
    ]


FORKED = [
    *BOOTS,
    *elected(10, "n1", 1, "n2"),
    durable(20, "n1", 1, [[1, 3, 1]]),
    durable(21, "n2", 1, [[1, 1, 1]]),
    durable(22, "n3", 1, [[1, 1, 1]]),
    *elected(30, "n2", 2, "n3"),
    durable(40, "n2", 2, [[2, 4, 2]]),
    *append(41, "n3", 1, 1, 3),
    durable(43, "n3", 2, [[2, 4, 2]]),
    *confirm(44, "n3", 4),
    commit(46, "n2", 4, 2),
]
"""n2 has committed the entries 2 to 4 of term 2, where n1 has two entries of term 1."""

FIFTH = durable(50, "n2", 5, [[5, 5, 2]])
