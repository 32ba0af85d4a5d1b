"""Isolation levels of transactions (docs/transactions.md)."""

from __future__ import annotations

from collections.abc import Mapping

from harness.core.verdict import OBJECT_PROMISES

READ_UNCOMMITTED, READ_COMMITTED = "read-uncommitted", "read-committed"
REPEATABLE_READ, SNAPSHOT_ISOLATION = "repeatable-read", "snapshot-isolation"
SERIALIZABLE, STRICT_SERIALIZABLE = "serializable", "strict-serializable"
READ_ATOMIC, CAUSAL, PREFIX = "read-atomic", "causal", "prefix"

SESSION = "strong-session-"
"""Begins the name of a level that also keeps the order of each client's transactions."""

STRONG = "strong-"
"""Begins the name of a level that also keeps the order of real time."""
WITH_STRONG = (READ_UNCOMMITTED, READ_COMMITTED, SNAPSHOT_ISOLATION)
"""The levels below serializable that have such a variant."""

_PLAIN = {
    READ_UNCOMMITTED: "all keys have the writes of two transactions in the same order",
    READ_COMMITTED: "transactions read only committed data, and their own writes",
    REPEATABLE_READ: "transactions appear to run one after the other, except for phantoms",
    SNAPSHOT_ISOLATION: "each transaction reads one snapshot, and two concurrent transactions "
    "never write the same key",
    SERIALIZABLE: "transactions appear to run one after the other",
}

ISOLATION_LEVELS: Mapping[str, str] = {
    **_PLAIN,
    **{
        SESSION + name: f"{words}; the transactions of each client keep their order"
        for name, words in _PLAIN.items()
    },
    STRICT_SERIALIZABLE: "transactions appear to run one after the other, each at an instant "
    "between its call and its return",
    READ_ATOMIC: "a transaction sees all writes of another transaction, or none",
    CAUSAL: "a transaction sees all that its client or the writers of its data had seen",
    PREFIX: "all transactions read snapshots of one order, which keeps the order of each client",
    **{
        STRONG + name: f"{_PLAIN[name]}; transactions keep their order in real time"
        for name in WITH_STRONG
    },
}
"""The levels that a database can be held to, and what each promises."""

_OF_ADYA = {"PL-1": READ_UNCOMMITTED, "PL-2": READ_COMMITTED}
OTHER_NAMES: Mapping[str, str] = {
    **{
        prefix + other: prefix + name
        for prefix in ("", SESSION, STRONG)
        for other, name in _OF_ADYA.items()
    },
    "PL-2.99": REPEATABLE_READ,
    "PL-SI": SNAPSHOT_ISOLATION,
    "causal-cerone": CAUSAL,
    **dict.fromkeys(("PL-3", "conflict-serializable"), SERIALIZABLE),
    **dict.fromkeys(("PL-SS", "strong-serializable"), STRICT_SERIALIZABLE),
}
"""Elle's other names for these levels."""

BETWEEN: Mapping[str, tuple[str, str]] = {
    "monotonic-atomic-view": (READ_COMMITTED, READ_ATOMIC),
    **dict.fromkeys(
        (
            "cursor-stability",
            "PL-CS",
            "monotonic-view",
            "PL-2L",
            "consistent-view",
            "PL-2+",
            "monotonic-snapshot-read",
            "PL-MSR",
            "forward-consistent-view",
            "PL-FCV",
        ),
        (READ_COMMITTED, SNAPSHOT_ISOLATION),
    ),
    "parallel-snapshot-isolation": (READ_ATOMIC, SNAPSHOT_ISOLATION),
    **dict.fromkeys(("update-serializable", "PL-3U"), (READ_COMMITTED, SERIALIZABLE)),
}
"""Levels of Elle that have no check here, each with a weaker and a stronger level that have one."""

ASKABLE = (READ_UNCOMMITTED, READ_COMMITTED, REPEATABLE_READ, SNAPSHOT_ISOLATION, SERIALIZABLE)
"""The levels that a database can be asked for."""


def level_words(level: str) -> str:
    """The name of a level in a sentence: ``snapshot isolation (strong session)``."""
    plain = level.removeprefix(SESSION)
    return plain.replace("-", " ") + ("" if plain == level else " (strong session)")


def describe_level(name: str) -> str:
    """What an isolation level or a consistency level expects of a system. Empty for other names."""
    words = {**OBJECT_PROMISES, **ISOLATION_LEVELS}.get(name, "")
    return words and f"{words[0].upper()}{words[1:]}."
