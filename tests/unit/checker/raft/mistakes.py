"""Traces with one mistake each, and the rule that it breaks."""

from __future__ import annotations

from tests.unit.checker.raft.forked import FIFTH, append, confirm, elected, message
from tests.unit.checker.raft.lines import (
    NODES,
    Line,
    ack,
    apply,
    boot,
    commit,
    config,
    durable,
    role,
    snapshot,
    vote,
)

REPAIRED = [*append(50, "n1", 1, 1, 3), durable(52, "n1", 2, [[2, 4, 2]])]
CHANGED = append(50, "n1", 1, 1, 0)[0], append(50, "n1", 1, 1, 0, 9)[1]
LOG = [[1, 1, 1], [2, 4, 2]]
THIRD = role(50, "n1", "candidate", 3)
FIRST_CONFIG = config(3, "n2", 0, *NODES)


def reject(t: int, prev: int, index: int) -> list[Line]:
    return message(t, "n3", "n2", "append-no", term=2, prev=prev, index=index)


def ask(last: int, last_term: int) -> list[Line]:
    """n1 asks n3 for its vote in term 3."""
    fields = {"last": last, "last_term": last_term, "pre": False, "transfer": False}
    return [THIRD, vote(51, "n1", 3, "n1"), *message(52, "n1", "n3", "vote", term=3, **fields)]


def piece(t: int, index: int, last_term: int) -> list[Line]:
    fields = {"index": index, "last_term": last_term, "offset": 0, "bytes": 9, "done": True}
    return message(t, "n2", "n1", "snapshot", term=2, **fields)


STEPS: list[tuple[list[Line], str]] = [
    ([*append(50, "n1", 1, 1, 0, 4), commit(52, "n1", 3, 1)], "commit-matched"),
    ([*append(50, "n1", 3, 2, 0, 4), commit(52, "n1", 3, 1)], "commit-matched"),
    ([*append(50, "n3", 4, 2, 0, 2), commit(52, "n3", 4, 2)], "commit-matched"),
    (
        [*message(50, "n2", "n1", "read-ok", id=1, index=4), commit(52, "n1", 3, 1)],
        "commit-matched",
    ),
    ([*message(50, "n2", "n1", "transfer", term=2), commit(52, "n1", 3, 1)], "commit-matched"),
    ([boot(50, "n1", [[1, 3, 1]], term=2), commit(52, "n1", 3, 1)], "commit-matched"),
    ([*append(50, "n1", 1, 1, 0), *confirm(52, "n1", 3)], "confirm-matched"),
    ([*append(50, "n1", 1, 1, 1), *confirm(52, "n1", 2)], "replace-conflicts"),
    ([*append(50, "n1", 3, 2, 1), durable(52, "n1", 4, [[4, 4, 2]])], "log-matching"),
    ([*append(50, "n3", 4, 2, 1), *confirm(52, "n3", 5)], "confirm-saved"),
    ([snapshot(50, "n3", 3, 2), durable(51, "n3", 4, [])], "keep-matched"),
    ([*append(50, "n1", 1, 1, 3), durable(52, "n1", 2, [[2, 4, 2]], [3])], "log-matching"),
    ([FIFTH, *confirm(51, "n1", 5, 1), commit(53, "n2", 5, 2)], "commit-quorum old-term"),
    ([*REPAIRED, boot(60, "n1", [[1, 3, 1]], term=2)], "same-log"),
    ([boot(60, "n3", [[1, 1, 1]], term=2, vote="n2")], "durable-log"),
    ([boot(60, "n3", LOG)], "durable-vote"),
    ([boot(60, "n1", [[3, 3, 1]], (2, 2), term=2)], "same-log"),
    ([snapshot(50, "n3", 3, 1)], "snapshot-term"),
    ([{**boot(60, "n3", LOG, term=2, vote="n2"), "identity": 77}], "durable-identity"),
    ([boot(60, "n3", [], (4, 1), term=2, vote="n2")], "snapshot-term"),
    (
        [{**append(50, "n3", 4, 2, 0, 4)[1], "from": "n1", "term": 1}, commit(52, "n3", 4, 2)],
        "commit-matched",
    ),
    ([vote(50, "n3", 3, "n2")], "vote-on-request"),
    (append(50, "n1", 3, 1, 0), "send-own-log"),
    (append(50, "n1", 1, 1, 0, 5), "send-own-log"),
    ([{**append(50, "n1", 1, 1, 0)[0], "term": 1}], "send-own-term"),
    (
        [
            apply(50, "n2", 1),
            *({**apply(48 + it, "n2", it), "term": 2} for it in (3, 4)),
            *REPAIRED,
            *append(53, "n1", 4, 2, 0, 4),
            commit(55, "n1", 4, 2),
            {**apply(56, "n1", 4, "s1"), "term": 2},
        ],
        "same-state other-index events events",
    ),
    ([*CHANGED], "intact-message"),
    ([{**it, "kind": "gossip", "seen": ["n3"]} for it in CHANGED], "intact-message"),
    ([config(3, "n2", 0, *NODES), config(47, "n2", 5, "n2"), FIFTH], "one-change"),
    ([apply(50, "n3", 9)], "apply-in-order"),
    ([FIFTH, durable(52, "n2", 5, [[5, 5, 2]], [5])], "append-only"),
    ([FIFTH, durable(52, "n2", 5, [[5, 5, 2]])], "append-only"),
    ([{**confirm(50, "n3", 4)[it], "round": 9} for it in (0, 1)], "echo-round"),
    ([*append(50, "n3", 4, 2, 0), *reject(52, 4, 0)], "keep-matched"),
    (
        [boot(48, "n3", LOG, term=2, vote="n2"), *append(50, "n3", 4, 2, 0), *reject(52, 4, 0)],
        "keep-matched",
    ),
    ([*append(50, "n3", 4, 2, 0, 4), commit(52, "n3", 4, 1)], "replace-conflicts"),
    ([config(3, "n2", 0, *NODES), config(47, "n2", 4, *NODES)], "config-index"),
    ([boot(60, "n3", LOG, term=2, vote="n2"), role(61, "n3", "follower", 1)], "term-grows"),
    (
        [FIFTH, *append(51, "n3", 4, 2, 1), *confirm(53, "n3", 4), commit(55, "n2", 5, 2)],
        "commit-quorum sent",
    ),
    ([vote(50, "n3", 2, None)], "one-vote"),
    (message(50, "n1", "n2", "vote-ok", term=2, pre=False), "save-vote"),
    ([*ask(3, 1), vote(54, "n3", 3, "n1")], "up-to-date"),
    (ask(3, 2), "send-own-log"),
    ([role(50, "n2", "leader", 3)], "step-down"),
    ([{**reject(50, 0, 0)[1], "term": 3}, *append(52, "n3", 4, 2, 0)], "step-down"),
    ([THIRD, role(55, "n1", "leader", 3)], "election-quorum"),
    (
        [
            THIRD,
            *message(51, "n3", "n1", "vote-no", term=3, pre=False),
            role(55, "n1", "leader", 3),
        ],
        "election-quorum refused",
    ),
    ([FIFTH, commit(51, "n2", 5, 2), role(55, "n1", "leader", 3)], "commit-quorum quorum"),
    ([config(50, "n1", 3, "n1"), role(51, "n1", "leader", 2)], "one-leader"),
    ([commit(50, "n2", 3, 2)], "commit-grows"),
    ([FIFTH, *elected(60, "n2", 3, "n3"), commit(70, "n2", 5, 2)], "commit-own-term"),
    ([FIFTH, ack(51, "n2", 5, 2)], "commit-first"),
    (
        [
            *append(50, "n1", 1, 1, 1),
            *message(52, "n1", "n2", "append-no", term=2, prev=1, index=1),
        ],
        "accept-append",
    ),
    ([role(49, "n1", "follower", 3), *REPAIRED], "reject-old-term"),
    ([*piece(50, 3, 2), commit(52, "n1", 3, 1)], "replace-conflicts"),
    ([apply(48, "n1", 1), *piece(50, 1, 1), apply(52, "n1", 1)], "apply-in-order"),
    (piece(50, 3, 1), "snapshot-term"),
    ([durable(50, "n3", 6, [[6, 6, 2]])], "no-gaps"),
    ([{**FIFTH, "log": [[5, 5, 2], [5, 5, 2]]}], "log-matching"),
    ([boot(60, "n3", LOG, term=1)], "durable-term"),
    ([snapshot(50, "n2", 4, 2), snapshot(51, "n2", 3, 2)], "newest-snapshot"),
    (
        [
            FIRST_CONFIG,
            *elected(60, "n2", 3, "n3"),
            config(70, "n2", 5, "n2", "n3"),
            durable(71, "n2", 5, [[5, 5, 3]]),
        ],
        "change-own-term",
    ),
    (
        [
            {**apply(50, "n2", 4), "term": 2},
            boot(60, "n3", [], (4, 2), term=2, vote="n2", state="s0"),
        ],
        "snapshot-state other-index",
    ),
]


CONFIGS = [*(([it, NODES], "last-config snapshot") for it in range(3)), ([2, NODES[:2]], "")]


def read_index(asked: int, given: int, index: int) -> list[Line]:
    """n3 asks the leader for a read index."""
    return [
        *message(asked, "n3", "n2", "read", id=7),
        *message(given, "n2", "n3", "read-ok", id=7, index=index),
    ]


OLD_READS: list[tuple[list[Line], str]] = [
    ([], "await-read-index"),
    (read_index(61, 63, 4), "await-read-index"),
    (read_index(61, 63, 1), "fresh-read-index"),
    (read_index(43, 63, 1), "fresh-read-index"),
    ([role(50, "n2", "follower", 2), *read_index(61, 63, 1)], "read-quorum no-leader"),
    (elected(50, "n3", 3, "n1"), "read-quorum unconfirmed"),
    (
        [
            *elected(50, "n3", 3, "n1"),
            *message(62, "n1", "n3", "append-ok", term=3, index=1, round=1),
        ],
        "read-own-term",
    ),
]
