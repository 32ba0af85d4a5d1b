"""A store with slow elections. The bug: a leader that restarts leads again with its old log."""

import asyncio

from replica import Replica


class Store(Replica):
    election_s = 4.0
    returns = False

    def __init__(self):
        super().__init__()
        self.returns = self.bug and self.vote == self.me
        self.postpone()
        if not self.term:  # the first election is quick
            self.due -= self.election_s

    def postpone(self):
        super().postpone()
        if self.returns:
            self.due = 0

    def apply(self, f, key, value):
        return self.state.get(key) if f == "read" else self.state.update({key: value})

    def campaign(self):
        self.term += self.returns
        super().campaign(returns=self.returns)
        self.returns = False

    def may_lead(self, request):
        return request["returns"] or super().may_lead(request)


asyncio.run(Store().run())
