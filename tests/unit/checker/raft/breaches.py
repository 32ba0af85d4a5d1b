"""One handwritten trace for each kind of violation inside a cluster."""

from __future__ import annotations

from tests.unit.checker.raft.lines import (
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

VIOLATIONS: dict[str, tuple[str, str, list[Line]]] = {
    "a leader with only its own vote": (
        "one-leader",
        "n3 became leader of term 3 with 1 of 3 votes on disk.",
        [
            config(50, "n3", 0, "n1", "n2", "n3"),
            vote(51, "n3", 3, "n3"),
            role(52, "n3", "leader", 3),
        ],
    ),
    "a node in a later term had voted for another candidate": (
        "one-leader",
        "n3 became leader of term 3 with 1 of 3 votes on disk.",
        [
            config(50, "n3", 0, "n1", "n2", "n3"),
            vote(51, "n3", 3, "n3"),
            vote(52, "n1", 3, "n1"),
            vote(53, "n1", 4, "n1"),
            role(54, "n3", "leader", 3),
        ],
    ),
    "two writes at one index": (
        "majority-commit",
        "Two writes were acknowledged as entry 3, so one of them is lost.",
        [{**ack(50, "n2", 3, 2), "seq": 2}],
    ),
    "two configurations at one index": (
        "state-machine-safety",
        "n2 and n3 have different voters after entry 3.",
        [
            config(50, "n2", 3, "n1", "n2"),
            apply(51, "n2", 3),
            config(52, "n3", 3, "n1", "n3"),
            apply(53, "n3", 3),
        ],
    ),
    "two leaders in one term": (
        "one-leader",
        "n2 and n3 were both leader in term 2.",
        [role(50, "n3", "leader", 2)],
    ),
    "an entry with two contents": (
        "log-matching",
        "Entry 3 of term 2 has a different content on n1 than on n2.",
        [durable(50, "n1", 2, [[2, 3, 2]], other=[3])],
    ),
    "an entry with another content after a restart": (
        "log-matching",
        "Entry 2 of term 2 has a different content on n3 than on n2.",
        [boot(50, "n3", [[1, 1, 1], [2, 3, 2]], other=[2])],
    ),
    "an entry that changed on the same disk": (
        "log-matching",
        "Entry 2 of term 2 has a different content on n2 than before.",
        [boot(50, "n2", [[1, 1, 1], [2, 3, 2]], term=2, other=[2])],
    ),
    "an entry with two predecessors": (
        "log-matching",
        "Entry 3 of term 2 follows an entry of term 1 on n1, but followed one of term 2 on n2.",
        [durable(50, "n1", 2, [[2, 2, 1], [3, 3, 2]])],
    ),
    "an entry with two predecessors, the first seen after a snapshot": (
        "log-matching",
        "Entry 5 of term 2 follows an entry of term 1 on n3, but followed one of term 2 on n2.",
        [
            snapshot(50, "n1", 9, 2),
            durable(51, "n1", 5, [[5, 5, 2]]),
            durable(52, "n2", 4, [[4, 5, 2]]),
            durable(53, "n3", 4, [[4, 4, 1], [5, 5, 2]]),
        ],
    ),
    "two committed entries at one index": (
        "leader-completeness",
        "n1 committed an entry of term 3 at index 2, where n2 had committed one of term 2.",
        [durable(50, "n1", 2, [[2, 2, 3]]), commit(51, "n1", 2, 3)],
    ),
    "two committed entries at an earlier index": (
        "leader-completeness",
        "n1 committed an entry of term 1 at index 3, where n2 had committed one of term 2.",
        [durable(50, "n1", 2, [[2, 3, 1], [4, 4, 3]]), commit(51, "n1", 4, 3)],
    ),
    "two committed entries, one in a snapshot": (
        "leader-completeness",
        "n1 committed an entry of term 3 at index 3, where n2 had committed one of term 2.",
        [snapshot(50, "n1", 3, 3)],
    ),
    "two committed entries, one in a snapshot on disk": (
        "leader-completeness",
        "n1 committed an entry of term 3 at index 3, where n2 had committed one of term 2.",
        [boot(50, "n1", snapshot=[3, 3], term=3)],
    ),
    "a leader with a short log": (
        "leader-completeness",
        "n1 became leader of term 3 without entry 2 of term 2, which was committed in term 2.",
        [role(50, "n1", "leader", 3)],
    ),
    "a leader with another log": (
        "leader-completeness",
        "n1 became leader of term 3 without entry 2 of term 2, which was committed in term 2.",
        [durable(45, "n1", 2, [[2, 4, 1]]), role(50, "n1", "leader", 3)],
    ),
    "a leader without an entry that is committed later": (
        "leader-completeness",
        "n1 became leader of term 3 without entry 4 of term 2, which was committed in term 2.",
        [
            durable(50, "n1", 2, [[2, 3, 2]]),
            role(51, "n1", "leader", 3),
            durable(52, "n3", 4, [[4, 4, 2]]),
            commit(53, "n3", 4, 2),
        ],
    ),
    "a leader without an entry whose earlier commit is seen later": (
        "leader-completeness",
        "n3 became leader of term 5 without entry 4 of term 2, which was committed in term 2.",
        [
            durable(50, "n2", 4, [[4, 4, 2]]),
            role(51, "n1", "follower", 9),
            durable(52, "n1", 2, [[2, 4, 2]]),
            commit(53, "n1", 4, 2),
            role(54, "n3", "leader", 5),
            commit(55, "n2", 4, 2),
        ],
    ),
    "a committed entry is removed": (
        "leader-completeness",
        "n3 removed entry 3 of term 2, although it knew that it was committed.",
        [durable(50, "n3", 3, [])],
    ),
    "a committed entry is replaced": (
        "leader-completeness",
        "n3 removed entry 3 of term 2, although it knew that it was committed.",
        [durable(50, "n3", 3, [[3, 4, 3]])],
    ),
    "two states at one index": (
        "state-machine-safety",
        "n2 and n3 have different states after entry 4.",
        [apply(50, "n2", 4), apply(51, "n3", 4, "another")],
    ),
    "two states at one index, one in a snapshot": (
        "state-machine-safety",
        "n2 and n3 have different states after entry 3.",
        [boot(50, "n3", snapshot=[3, 2], term=2, state="another")],
    ),
    "an entry is applied twice": (
        "state-machine-safety",
        "n2 has a different state after entry 3 than before.",
        [boot(50, "n2", [[2, 3, 2]], [1, 1], term=2), apply(51, "n2", 3, "applied twice")],
    ),
    "a term goes back": (
        "monotonic-state",
        "n3 went from term 2 back to term 1.",
        [role(50, "n3", "follower", 1)],
    ),
    "a saved term goes back": (
        "monotonic-state",
        "n2 saved term 0, but had been in term 2.",
        [vote(50, "n2", 0, None)],
    ),
    "a term is forgotten": (
        "monotonic-state",
        "n3 restarted in term 2, but had been in term 5.",
        [vote(50, "n3", 5, "n3"), boot(51, "n3", [[1, 1, 1], [2, 3, 2]])],
    ),
    "the term of a leader is forgotten": (
        "monotonic-state",
        "n2 restarted in term 1, but had been in term 2.",
        [boot(51, "n2", [[1, 1, 1]], term=1)],
    ),
    "the term of an entry is forgotten": (
        "monotonic-state",
        "n3 restarted in term 1, but its log has entries of term 2.",
        [boot(51, "n3", [[1, 1, 1], [2, 3, 2]], term=1)],
    ),
    "a vote is forgotten": (
        "monotonic-state",
        "n3 restarted in term 5 with no vote, but had voted for n1 in this term.",
        [vote(50, "n3", 5, "n1"), boot(51, "n3", [[1, 1, 1], [2, 3, 2]], term=5)],
    ),
    "a vote changes": (
        "monotonic-state",
        "n3 saved term 5 with a vote for n2, but had voted for n1 in this term.",
        [vote(50, "n3", 5, "n1"), vote(51, "n3", 5, "n2")],
    ),
    "a leader's vote changes": (
        "monotonic-state",
        "n3 saved term 5 with a vote for n1, but had voted for n3 in this term.",
        [vote(50, "n3", 5, "n3"), role(51, "n3", "leader", 5), vote(52, "n3", 5, "n1")],
    ),
    "the commit index goes back": (
        "monotonic-state",
        "The commit index of n3 went from 3 back to 1.",
        [commit(50, "n3", 1, 1)],
    ),
    "a commit beyond the log": (
        "monotonic-state",
        "n3 committed entry 9, which is not in its log.",
        [commit(50, "n3", 9, 0)],
    ),
    "the applied index goes back": (
        "monotonic-state",
        "The applied index of n3 went from 3 back to 1.",
        [apply(50, "n3", 1)],
    ),
    "elections without a pre-vote": (
        "pre-vote",
        "n3 started elections in terms 3, 4, 5, 6 and 7 without a pre-vote: no majority had "
        "seen these terms.",
        [role(50 + term, "n3", "candidate", term) for term in range(3, 8)],
    ),
    "a minority takes turns in elections without a pre-vote": (
        "pre-vote",
        "n2 and n3 started elections in terms 3, 4, 5, 6 and 7 without a pre-vote: no majority "
        "had seen these terms.",
        [
            *(config(50, it, 4, "n1", "n2", "n3", "n4", "n5") for it in ("n2", "n3")),
            *(role(50 + term, f"n{2 + term % 2}", "candidate", term) for term in range(3, 8)),
        ],
    ),
    "no majority": (
        "majority-commit",
        "n2 acknowledged entry 4 of term 2 when only n2 of 3 nodes had it on disk.",
        [durable(50, "n2", 4, [[4, 4, 2]]), ack(51, "n2", 4, 2)],
    ),
    "no node has the entry": (
        "majority-commit",
        "n2 acknowledged entry 4 of term 2 when none of 3 nodes had it on disk.",
        [ack(51, "n2", 4, 2)],
    ),
    "no majority after a disk was lost": (
        "majority-commit",
        "n2 acknowledged entry 4 of term 2 when only n2 of 3 nodes had it on disk.",
        [
            boot(50, "n3", identity=7),
            durable(51, "n2", 4, [[4, 4, 2]]),
            ack(52, "n2", 4, 2),
        ],
    ),
    "a node lost its disk but kept its identity": (
        "monotonic-state",
        "n2 restarted in term 0, but had been in term 2.",
        [boot(50, "n2", identity=0)],
    ),
    "no majority of the voters": (
        "majority-commit",
        "n2 acknowledged entry 3 of term 2 when only n2 of 2 nodes had it on disk.",
        [config(50, "n2", 0, "n1", "n2"), ack(51, "n2", 3, 2)],
    ),
    "no majority of the voters in the entry itself": (
        "majority-commit",
        "n2 acknowledged entry 4 of term 2 when only n2 of 3 nodes had it on disk.",
        [
            config(50, "n2", 0, "n2"),
            config(51, "n2", 4, "n1", "n2", "n3"),
            durable(52, "n2", 4, [[4, 4, 2]]),
            ack(53, "n2", 4, 2),
        ],
    ),
    "no majority after a configuration was removed": (
        "majority-commit",
        "n2 acknowledged entry 4 of term 2 when only n2 of 3 nodes had it on disk.",
        [
            config(50, "n2", 5, "n2"),
            config(51, "n2", 0, "n1", "n2", "n3"),
            durable(52, "n2", 4, [[4, 4, 2]]),
            ack(53, "n2", 4, 2),
        ],
    ),
    "no majority of the voters after a restart": (
        "majority-commit",
        "n2 acknowledged entry 4 of term 2 when only n2 of 3 nodes had it on disk.",
        [
            config(50, "n2", 0, "n2"),
            boot(51, "n2", [[1, 1, 1], [2, 3, 2]]),
            durable(52, "n2", 4, [[4, 4, 2]]),
            ack(53, "n2", 4, 2),
        ],
    ),
}
"""The violations, by description.

Each has the name of the check that finds it, the sentence that is reported, and the lines to append
to the correct trace.
"""
