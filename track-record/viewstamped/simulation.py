"""Runs real replicas on a scripted network and disk. Each link keeps its order, as TCP does."""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import count, permutations

from log import DamagedData
from machine import Json
from replica import Replica

CHECKPOINT_EVERY = 10
MAX_TICKS = 200


class Killed(Exception):
    """The process ends in the middle of a step."""


@dataclass
class File:
    data: bytes = b""
    synced: int = 0


class MemoryDisk:
    def __init__(self) -> None:
        self.files: dict[str, File] = {}
        self.durable: dict[str, File] = {}
        self.kill_after: str | None = None

    def read(self, name: str) -> bytes | None:
        return self.files[name].data if name in self.files else None

    def create(self, name: str) -> None:
        self.files[name] = File()
        self._completed("create")

    def append(self, name: str, data: bytes) -> None:
        self.files[name].data += data
        self._completed("append")

    def sync(self, name: str) -> None:
        self.files[name].synced = len(self.files[name].data)
        self._completed("sync")

    def rename(self, old: str, new: str) -> None:
        self.files[new] = self.files.pop(old)
        self._completed("rename")

    def sync_folder(self) -> None:
        self.durable = dict(self.files)
        self._completed("sync_folder")

    def lose_power(self) -> None:
        self.files = dict(self.durable)
        for file in self.files.values():
            file.data = file.data[: file.synced]

    def _completed(self, operation: str) -> None:
        if operation == self.kill_after:
            self.kill_after = None
            raise Killed


class Cluster:
    """A cluster that begins in view 0, whose primary is node 0. Clients use a single key."""

    def __init__(self, size: int, defect: str) -> None:
        self.size, self.defect = size, defect
        self.disks = [MemoryDisk() for _ in range(size)]
        self.replicas: dict[int, Replica] = {}
        self.in_flight: list[tuple[int, Json]] = []
        self.open_links: set[tuple[int, int]] = set()
        self.delayed_links: set[tuple[int, int]] = set()
        self.answers: dict[str, Json] = {}
        self.tickets = map(str, count())
        for node in range(size):
            self.restart(node)
        self.serve_with(*range(size))

    def restart(self, node: int) -> None:
        self.kill(node)
        with self.running(node):
            self.replicas[node] = Replica(
                node,
                self.size,
                self.disks[node],
                self._transmit,
                self.answers.__setitem__,
                CHECKPOINT_EVERY,
                self.defect,
            )

    def kill(self, node: int) -> None:
        self.replicas.pop(node, None)
        self.in_flight = [(to, message) for to, message in self.in_flight if to != node]

    def power_cycle(self, node: int) -> None:
        self.disks[node].lose_power()
        self.restart(node)

    @contextmanager
    def running(self, node: int) -> Iterator[None]:
        try:
            yield
        except (Killed, DamagedData):
            self.kill(node)

    def connect(self, *nodes: int) -> None:
        """Connects these nodes, and resets all other links unless they are delayed."""
        self.open_links = set(permutations(nodes, 2)) | self.delayed_links
        pending, self.in_flight = self.in_flight, []
        for node, message in pending:
            self._transmit(node, message)

    def serve_with(self, *nodes: int) -> None:
        """Connects only these nodes, and waits until they have a primary and have caught up."""
        self.connect(*nodes)
        self.run_until(lambda: any(self.leads(node) for node in nodes))
        self.run(ticks=5)

    def leads(self, node: int) -> bool:
        return node in self.replicas and self.replicas[node].is_leading

    def _transmit(self, node: int, message: Json) -> None:
        if (message["from"], node) in self.open_links and node in self.replicas:
            self.in_flight.append((node, json.loads(json.dumps(message))))

    def deliver(self) -> bool:
        """Delivers the oldest message that is not delayed. Returns False if there is none."""
        for position, (node, message) in enumerate(self.in_flight):
            if (message["from"], node) not in self.delayed_links:
                del self.in_flight[position]
                with self.running(node):
                    self.replicas[node].receive(message)
                return True
        return False

    def run(self, ticks: int, stop: Callable[[], bool] = lambda: False) -> None:
        while not stop():
            if self.deliver():
                continue
            if ticks == 0:
                return
            ticks -= 1
            for node, replica in sorted(self.replicas.items()):
                with self.running(node):
                    replica.tick()

    def run_until(self, condition: Callable[[], bool]) -> None:
        self.run(MAX_TICKS, condition)
        if not condition():
            raise TimeoutError("The scenario did not reach its next step.")

    def run_until_sent(self, kind: str, node: int) -> None:
        """Stops while a message of this kind is on its way to the node."""
        self.run_until(
            lambda: any(to == node and message["type"] == kind for to, message in self.in_flight)
        )

    def submit(self, node: int, function: str, value: int = 0, session: str = "") -> str:
        ticket = next(self.tickets)
        request = {"f": function, "key": "k", "value": value, "session": session or ticket}
        with self.running(node):
            self.replicas[node].submit(ticket, request | {"seq": 1})
        return ticket

    def wait(self, ticket: str) -> Json:
        self.run_until(lambda: ticket in self.answers)
        return self.answers[ticket]

    def call(self, node: int, function: str, value: int = 0, session: str = "") -> object:
        """Returns the result of a request that must succeed."""
        return self.wait(self.submit(node, function, value, session))["value"]

    def force_checkpoint(self, node: int) -> None:
        """Writes to another key until the connected nodes have taken a checkpoint."""
        for _ in range(CHECKPOINT_EVERY):
            ticket = next(self.tickets)
            request = {"f": "write", "key": "other", "value": 0, "session": ticket, "seq": 1}
            self.replicas[node].submit(ticket, request)
            self.wait(ticket)
        self.run(ticks=1)
