"""A store of registers. The bug: a follower confirms an old leader's entries, but drops them."""

import asyncio
import json
from functools import partial

from replica import BEAT_S, Replica


class PoliteFollowers(Replica):
    def apply(self, f, key, value):
        return self.state.get(key) if f == "read" else self.state.update({key: value})

    def datagram_received(self, data, sender):
        message = json.loads(data)
        is_old = message["kind"] == "entries" and message["term"] < self.term
        if self.bug and is_old and self.role == "follower":
            end = message["start"] + len(message["entries"])
            # It does not hurry, so the new leader's next heartbeat comes first if it can.
            confirm = partial(self.send, fits=True, end=end, term=message["term"])
            asyncio.get_running_loop().call_later(BEAT_S, confirm, sender[0], "stored")
        else:
            super().datagram_received(data, sender)


asyncio.run(PoliteFollowers().run())
