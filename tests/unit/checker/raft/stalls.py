"""Traces of clusters that make no progress, and the rule that each breaks."""

from __future__ import annotations

from collections.abc import Sequence

from harness.core.units import SECOND
from tests.unit.checker.raft.forked import FIFTH, append, confirm, elected, message
from tests.unit.checker.raft.lines import Line, apply, boot, commit, config, durable, role


def repeated(*steps: Sequence[Line]) -> list[Line]:
    """The lines of the steps, five times, in the last seconds before the time 10 s."""
    return [
        {**line, "t": (6 * 10 + turn) * SECOND // 10 + int(str(line["t"]))}
        for turn in range(5)
        for step in steps
        for line in step
    ]


def ask(source: str, to: str, term: int, *, pre: bool) -> list[Line]:
    return message(0, source, to, "vote", term=term, last=4, last_term=2, pre=pre, transfer=False)


def refuse(source: str, to: str, term: int = 2) -> list[Line]:
    return message(2, source, to, "vote-no", term=term, pre=True)


DEPOSED = role(50, "n2", "follower", 2)
REJECT = message(2, "n1", "n2", "append-no", term=2, prev=3, index=1)
PIECE = message(
    50, "n2", "n1", "snapshot", term=2, index=4, last_term=2, offset=0, bytes=9, done=False
)
BEATS = append(0, "n1", 0, 0, 0), confirm(2, "n1", 0)
BEATS3 = append(0, "n3", 4, 2, 0), confirm(2, "n3", 4)
FORWARD = message(4, "n3", "n2", "forward", id=1, sum="abcd0123")
REFUSAL = message(4, "n2", "", "answer", sum="abcd0123", index=0, error="no", definite=True)[:1]
REPAIRED = durable(52, "n1", 2, [[2, 4, 2]])
CAUGHT_UP = REPAIRED, *append(53, "n1", 4, 2, 0, 4), commit(55, "n1", 4, 2), apply(56, "n1", 4)
CURRENT = append(0, "n1", 4, 2, 0, 4), confirm(2, "n1", 4)
REFUSED_N1 = [it for to in ("n2", "n3") for it in (ask("n1", to, 3, pre=True), refuse(to, "n1"))]
REFUSED_N2 = ask("n2", "n3", 3, pre=True), refuse("n3", "n2")


def brief(term: int) -> list[Line]:
    """n2 is elected, gets an answer and steps down."""
    t = 6 * SECOND + 100 * term
    beat = [
        {**it, "term": term} for it in (*append(t + 10, "n3", 4, 2, 0), *confirm(t + 12, "n3", 4))
    ]
    return [*elected(t, "n2", term, "n3"), *beat, role(t + 20, "n2", "follower", term)]


PROMOTE: Line = {"t": 5, "node": "n2", "e": "operator", "request": "promote", "about": "n3"}
ASKED = message(4, "n1", "n2", "read", id=1)


STALLS: list[tuple[list[Line], str]] = [
    (repeated(append(0, "n1", 3, 2, 1), REJECT), "catch-up rejected"),
    (repeated(*BEATS), "catch-up heartbeats"),
    ([{**boot(50, "n1"), "identity": 77}, *repeated(*BEATS)], "catch-up heartbeats emptied"),
    ([PIECE[0], *repeated(*BEATS)], "catch-up heartbeats"),
    (repeated(*BEATS, PIECE), "catch-up pieces"),
    ([role(50, "n1", "follower", 3), *repeated(BEATS[0])], "answer"),
    ([DEPOSED, *repeated(ask("n2", "n3", 3, pre=True))], "answer"),
    (repeated(BEATS[0], *BEATS3), "answer"),
    ([config(50, "n1", 3, "n1", "n3"), *repeated(BEATS[0], *BEATS3)], "answer"),
    (
        [
            role(50, "n2", "candidate", 3),
            *repeated(ask("n2", "n3", 3, pre=False), refuse("n3", "n2", 3)),
        ],
        "elect refused same-term",
    ),
    (
        [DEPOSED, *repeated(ask("n2", "n3", 3, pre=True), ask("n3", "n1", 3, pre=True)[:1])],
        "elect silent",
    ),
    (
        [
            DEPOSED,
            *(
                {**it, "t": 6 * SECOND + 9 * term + int(str(it["t"]))}
                for term in range(3, 8)
                for pair in (("n2", "n3"), ("n3", "n2"))
                for it in ask(*pair, term, pre=False)
            ),
        ],
        "random-timeouts",
    ),
    (repeated(*BEATS3, REFUSAL), "serve-writes"),
    (repeated(*BEATS3, FORWARD), "serve-writes forwarded"),
    ([FIFTH, {**FIFTH, "node": "n3"}, *repeated(BEATS3[0], confirm(2, "n3", 5))], "commit"),
    (repeated([BEATS[0][0]], *BEATS3), ""),
    (repeated(BEATS3[0], BEATS3[1][:1]), "check-quorum"),
    (repeated(*BEATS3, ask("n1", "n3", 3, pre=True)[:1]), "heartbeats"),
    (
        repeated(*BEATS3, append(0, "n1", 1, 1, 1), [{**it, "prev": 1} for it in REJECT]),
        "accept-append",
    ),
    ([REPAIRED, *repeated(append(0, "n1", 4, 2, 0, 4), confirm(2, "n1", 4))], "catch-up"),
    ([REPAIRED, *repeated(append(0, "n1", 4, 2, 0), confirm(2, "n1", 4))], "catch-up"),
    ([*CAUGHT_UP, *repeated(*CURRENT, message(4, "n1", "n3", "read", id=1))], "relay"),
    ([*CAUGHT_UP, *repeated(*CURRENT, [{**REFUSAL[0], "node": "n1"}])], "relay"),
    ([DEPOSED, {**REFUSED_N2[0][0], "t": 60}, *repeated(*REFUSED_N1)], "campaign"),
    ([DEPOSED, *repeated(*REFUSED_N1)], "campaign"),
    ([DEPOSED, config(51, "n3", 1, "n1", "n3"), *repeated(*REFUSED_N2)], "elect refused stranger"),
    (
        [
            DEPOSED,
            role(51, "n3", "follower", 7),
            *repeated(ask("n2", "n3", 3, pre=True), refuse("n3", "n2", 7)),
        ],
        "elect refused newer-term",
    ),
    (
        [
            DEPOSED,
            *repeated(
                ask("n2", "n3", 3, pre=True),
                message(2, "n3", "n2", "vote-ok", term=3, pre=True),
            ),
        ],
        "elect granted",
    ),
    ([DEPOSED, *(it for term in range(3, 7) for it in brief(term))], "stable-leader gave-up"),
    ([*CAUGHT_UP[:-1], *repeated(*CURRENT)], "apply"),
    ([*CAUGHT_UP, *repeated(*CURRENT, ASKED)], "serve-reads"),
    (repeated(*BEATS3, [{**PROMOTE, "result": "behind"}]), "serve-changes"),
    ([*elected(60, "n2", 3, "n3"), *repeated(message(4, "n3", "n2", "read", id=1))], "first-entry"),
]


LOST_MESSAGES = [(2, "deliver"), (20, "")]
