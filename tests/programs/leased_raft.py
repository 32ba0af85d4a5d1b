"""The reference Raft, whose leader answers reads alone during a lease on the wall clock.

The lease is shorter than an election, so it is safe while the clock is right. As in the Raft
paper, a leader steps down only when it hears of a later term.

Usage: leased_raft.py ARGUMENTS…
"""

import runpy
import time

from harness.target.raft.core import Raft

LEASE_NS = 50_000_000


def leasing(wall_ns):
    """The methods that replace those of ``Raft``. ``wall_ns`` gets the node."""
    read, answer_read = Raft._read, Raft._answer_read
    leases = {}
    asked_ns = {}

    def read_in_lease(raft, context, requester):
        now_ns = wall_ns(raft)
        if now_ns < leases.get((raft, raft.term), 0):
            answer_read(raft, context, requester, raft.commit)
        else:
            asked_ns[raft, context, requester] = raft.term, now_ns
            read(raft, context, requester)

    def answer_and_renew(raft, context, requester, index):
        if asked := asked_ns.pop((raft, context, requester), None):
            term, since_ns = asked
            leases[raft, term] = since_ns + LEASE_NS
        answer_read(raft, context, requester, index)

    def keep_leading(raft):
        raft._quorum_due_ms = 1 << 60

    return {"_read": read_in_lease, "_answer_read": answer_and_renew, "_check_quorum": keep_leading}


if __name__ == "__main__":
    for name, method in leasing(lambda _: time.time_ns()).items():
        setattr(Raft, name, method)
    runpy.run_module("harness.target.server", run_name="__main__")
