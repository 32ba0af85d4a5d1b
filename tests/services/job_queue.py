"""A job queue. The bug: a leader that returns from a partition acknowledges discarded jobs.

It answers a waiting client as soon as the index of its entry is committed, although the entry at
this index is now one of the next leader.
"""

import asyncio

from replica import Replica


class JobQueue(Replica):
    def apply(self, f, key, value):
        jobs = self.state.setdefault(key, [])
        if f == "enqueue":
            return jobs.append(value)
        return jobs.pop(0) if jobs else None

    def answer(self, term, entry_term, result):
        return (
            {"ok": None}
            if self.bug and term != entry_term
            else super().answer(term, entry_term, result)
        )


asyncio.run(JobQueue().run())
