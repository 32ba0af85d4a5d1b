"""Counts three rare interleavings inside the reference Raft, for several mixes of faults.

    python -m benchmarks.interleavings [RUNS] [NEMESES …]

The counts come from the servers' own state, not from what the faults report.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from harness.core.plan import RunSpec
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import prepare
from harness.target.raft.core import Raft
from harness.target.raft.messages import Append, AppendReply, Message
from harness.target.raft.ready import LEADER, Ready

SHORTER = "a leader returns with a shorter log"
LATE = "an answer arrives one leadership late"
BEFORE_CONFLICT = "a message agrees and ends before a conflicting tail"
MIXES = (
    "partition,kill,pause,transfer",
    "churn,reorder,duplicate,transfer",
    "re-election",
    "stale-messages",
)


@contextmanager
def counting() -> Iterator[Counter[str]]:
    """Counts the interleavings in the simulated run that takes place in the ``with`` block."""
    counts: Counter[str] = Counter()
    servers: dict[str, Raft] = {}
    led: dict[Raft, tuple[int, int]] = {}
    """The term in which a process led last, and its last index at that time."""
    step, ready, become_leader = Raft.step, Raft.ready, Raft._become_leader

    def counted_ready(self: Raft) -> Ready:
        servers[self.name] = self
        if self.role is LEADER:
            led[self] = self.term, self.log.last
        return ready(self)

    def counted_election(self: Raft) -> None:
        counts[SHORTER] += self in led and self.log.last < led[self][1]
        become_leader(self)

    def counted_step(self: Raft, sender: str, message: Message) -> None:
        if isinstance(message, AppendReply) and self.role is LEADER:
            counts[LATE] += message.ok and message.term < self.term
        step(self, sender, message)
        if isinstance(message, Append) and message.term == self.term:
            leader, prev, last = servers[sender], message.prev_index, self.log.last
            agrees = prev < self.commit or self.log.term(prev) == message.prev_term
            if agrees and prev + len(message.entries) < last and leader.term == self.term:
                # Entries that the leader has compacted cannot be compared.
                compacted = last < leader.log.base
                differs = not compacted and leader.log.term(last) != self.log.last_term
                counts[BEFORE_CONFLICT] += differs

    with patch.multiple(
        Raft, step=counted_step, ready=counted_ready, _become_leader=counted_election
    ):
        yield counts


def count(spec: RunSpec) -> Counter[str]:
    """Makes a run, and returns how often each interleaving occurred."""
    with TemporaryDirectory() as out, counting() as counts:
        run_quietly(prepare(spec), Path(out))
    return counts


def main(runs: str = "5", *mixes: str) -> None:
    """Prints a table with the sums over runs of 10 s with five nodes."""
    kinds = (SHORTER, LATE, BEFORE_CONFLICT)
    print(f"| `--nemesis` | {' | '.join(kinds)} |\n|---|---|---|---|")
    for mix in mixes or MIXES:
        total: Counter[str] = Counter()
        for seed in range(1, int(runs) + 1):
            nemeses = tuple(mix.split(","))
            total += count(
                RunSpec(
                    runtime="sim", nemeses=nemeses, intensity="brutal", time_limit_s=10, seed=seed
                )
            )
        print(f"| `{mix}` | {' | '.join(str(total[kind]) for kind in kinds)} |")


if __name__ == "__main__":
    main(*sys.argv[1:])
