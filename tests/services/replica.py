"""A small Raft for the services. Nodes talk in UDP, and clients send lines of JSON over TCP.

The arguments are: the node's address, its peers, a folder for its data, and perhaps ``--bug``.
"""

import asyncio
import json
import random
import sys
import time
from pathlib import Path
from typing import Any

PORT = 7000
BEAT_S = 0.1
BATCH = 100


class Replica(asyncio.DatagramProtocol):
    """A node. A service defines ``apply``, and overrides one more method for its bug."""

    election_s = 0.5

    def __init__(self) -> None:
        self.me, peers, folder = sys.argv[1:4]
        self.bug = "--bug" in sys.argv
        self.peers = [it.partition(":")[0] for it in peers.split(",")]
        self.role, self.leader, self.commit = "follower", None, 0
        self.term, self.vote = 0, None
        self.log: list[Any] = [[0, None]]
        self.state: dict[str, Any] = {}
        self.waiting: dict[int, tuple[int, asyncio.Future[Any]]] = {}
        self.postpone()
        Path(folder).mkdir(parents=True, exist_ok=True)
        self.file = Path(folder, "log").open("a+", buffering=1)  # noqa: SIM115
        self.file.seek(0)
        for line in self.file:
            self.term, self.vote, start, entries = json.loads(line)
            self.log[start:] = entries

    def apply(self, f, key, value):
        """Executes a committed call, and returns its result."""
        raise NotImplementedError

    def save(self, start):
        """Stores the term, the vote, and the log from ``start`` on."""
        self.file.write(json.dumps([self.term, self.vote, start, self.log[start:]]) + "\n")

    def may_lead(self, request):
        """Whether a candidate's log is as new as this node's."""
        return request["last"] >= self.last()

    def answer(self, term, entry_term, result):
        """The answer for a client whose entry had ``term``, when its index is committed."""
        return {"ok": result} if term == entry_term else {"fail": "another leader took over"}

    def last(self):
        return [self.log[-1][0], len(self.log)]

    def postpone(self):
        self.due = time.monotonic() + self.election_s * random.uniform(1, 1.5)

    def send(self, peer, kind, **fields):
        data = json.dumps({"kind": kind, "term": self.term, **fields})
        self.socket.sendto(data.encode(), (peer, PORT))

    def campaign(self, **fields):
        self.role, self.leader, self.votes = "candidate", None, {self.me}
        self.term, self.vote = self.term + 1, self.me
        self.save(len(self.log))
        self.postpone()
        for peer in self.peers:
            self.send(peer, "candidate", last=self.last(), **fields)

    def propose(self, call):
        self.log.append([self.term, call])
        self.save(len(self.log) - 1)
        for peer in self.peers:
            self.replicate(peer)

    def replicate(self, peer):
        start = self.next[peer]
        entries, before = self.log[start : start + BATCH], self.log[start - 1][0]
        self.send(peer, "entries", start=start, before=before, entries=entries, commit=self.commit)

    def advance(self, commit):
        while self.commit < commit:
            self.commit += 1
            entry_term, call = self.log[self.commit]
            result = self.apply(*call) if call else None
            if self.commit in self.waiting:
                term, future = self.waiting.pop(self.commit)
                future.set_result(self.answer(term, entry_term, result))

    def datagram_received(self, data, sender):
        message = json.loads(data)
        if message["term"] > self.term:
            if self.role == "leader":
                self.postpone()
            self.term, self.vote, self.role, self.leader = message["term"], None, "follower", None
            self.save(len(self.log))
        if message["term"] == self.term:
            getattr(self, f"on_{message['kind']}")(sender[0], message)
        elif message["kind"] == "entries":
            self.send(sender[0], "outdated")

    def on_outdated(self, peer, message):
        """Only the term of this message matters."""

    def on_candidate(self, peer, message):
        if self.vote in (None, peer) and self.may_lead(message):
            self.vote = peer
            self.save(len(self.log))
            self.postpone()
            self.send(peer, "vote")

    def on_vote(self, peer, message):
        if self.role == "candidate":
            self.votes.add(peer)
            if 2 * len(self.votes) > len(self.peers) + 1:
                self.role, self.leader = "leader", self.me
                self.next = dict.fromkeys(self.peers, len(self.log))
                self.stored = dict.fromkeys(self.peers, 0)
                self.propose(None)

    def on_entries(self, peer, message):
        self.role, self.leader = "follower", peer
        self.postpone()
        start, entries = message["start"], message["entries"]
        if start > len(self.log) or self.log[start - 1][0] != message["before"]:
            self.send(peer, "stored", fits=False, end=max(1, min(start - BATCH, len(self.log))))
            return
        end = start + len(entries)
        if self.log[start:end] != entries:
            if self.log[start : self.commit + 1] != entries[: max(0, self.commit + 1 - start)]:
                self.commit, self.state = 0, {}  # the state is built again from the new log
            self.log[start:] = entries
            self.save(start)
        self.advance(min(message["commit"], end - 1))
        self.send(peer, "stored", fits=True, end=end)

    def on_stored(self, peer, message):
        if self.role != "leader":
            return
        self.next[peer] = message["end"]
        if message["fits"]:
            self.stored[peer] = max(self.stored[peer], message["end"] - 1)
            index = sorted(self.stored.values())[len(self.peers) // 2]
            if self.log[index][0] == self.term:
                self.advance(index)
        if not message["fits"] or len(self.log) - message["end"] > BATCH:
            self.replicate(peer)

    async def call(self, f, key, value):
        if f == "leader":
            return {"ok": self.leader}
        if self.role != "leader":
            return {"fail": "not the leader"}
        future = asyncio.get_running_loop().create_future()
        self.waiting[len(self.log)] = self.term, future
        self.propose([f, key, value])
        return await future

    async def serve(self, reader, writer):
        answer = await self.call(*json.loads(await reader.readline()))
        writer.write(json.dumps(answer).encode() + b"\n")
        writer.close()

    async def run(self):
        """Serves until the process is killed."""
        loop = asyncio.get_running_loop()
        self.socket, _ = await loop.create_datagram_endpoint(lambda: self, (self.me, PORT))
        await asyncio.start_server(self.serve, port=PORT)
        while True:
            if self.role == "leader":
                for peer in self.peers:
                    self.replicate(peer)
            elif time.monotonic() > self.due:
                self.campaign()
            await asyncio.sleep(BEAT_S * random.uniform(0.5, 1))
