"""Three servers on loopback, with a relay on each link that can hold or drop messages."""

import json
import os
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from threading import Thread
from typing import Any

NAMES = ["n1", "n2", "n3"]
PATIENCE_S = 8


class Harm(Exception):
    """A client or an operator sees a failure of the cluster."""


@dataclass
class Message:
    source: str
    target: str
    kind: str
    body: Any


def background(work: Callable[..., object], *arguments: object) -> None:
    def run() -> None:
        with suppress(OSError):
            work(*arguments)

    Thread(target=run, daemon=True).start()


def retry(work: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            return work()
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.02)


def free_address(host: str) -> tuple[str, int]:
    with socket.create_server((host, 0)) as probe:
        return host, probe.getsockname()[1]


class Cluster:
    def __init__(self, binary: Path, folder: Path, defect: str) -> None:
        self.binary, self.folder = binary, folder
        self.acts = folder / "acts.txt"
        self.environment = os.environ | {"DEFECT": defect, "DEFECT_LOG": str(self.acts)}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.cut: set[tuple[str, str]] = set()
        self.passes_request: Callable[[Message], bool] = lambda _: True
        self.passes_answer: Callable[[Message], bool] = lambda _: True
        # Outgoing connections use 127.0.0.1, so they cannot take the port of a stopped server.
        self.addresses = {name: free_address(f"127.0.0.1{name[1]}") for name in NAMES}
        links = [(source, target) for source in NAMES for target in NAMES if source != target]
        self.relays = {link: socket.create_server(("127.0.0.1", 0)) for link in links}
        for link in links:
            background(self._accept, *link)

    def close(self) -> None:
        self.kill(*self.processes)
        for relay in self.relays.values():
            relay.shutdown(socket.SHUT_RDWR)
            relay.close()

    def start(self, *names: str) -> None:
        for name in names:
            routes = {b: relay.getsockname() for (a, b), relay in self.relays.items() if a == name}
            routes[name] = self.addresses[name]
            nodes = ",".join(f"{node}={routes[node][0]}:{routes[node][1]}" for node in NAMES)
            (self.folder / name).mkdir(exist_ok=True)
            with (self.folder / f"{name}.txt").open("a") as output:
                command = [str(self.binary), name, str(self.folder / name), nodes]
                process = subprocess.Popen(command, env=self.environment, stderr=output)
            self.processes[name] = process

    def kill(self, *names: str) -> None:
        for name in names:
            self.processes[name].kill()
            self.processes[name].wait()

    def isolate(self, name: str) -> None:
        self.cut |= {link for link in self.relays if name in link}

    def call(self, name: str, operation: object) -> Any:
        with socket.create_connection(self.addresses[name], timeout=3) as connection:
            connection.sendall(json.dumps({"client": operation}).encode() + b"\n")
            with connection.makefile("rb") as answers:
                answer = json.loads(answers.readline() or '{"Err": "closed"}')
        if "Err" in answer:
            raise OSError(answer["Err"])
        return answer["Ok"]

    def write(self, name: str, value: object) -> None:
        self.call(name, {"change": {"write": ["key", value]}})

    def expect(self, name: str, value: object) -> None:
        """Raises Harm unless this node soon serves the value."""
        try:
            found = retry(lambda: self.call(name, {"read": "key"}))
        except OSError as error:
            raise Harm(f"{name} served no read for {PATIENCE_S} s: {error}") from None
        if found != value:
            raise Harm(f"{name} returned {found} after the write of {value} was acknowledged")

    def leader_among(self, *names: str) -> str:
        def find() -> str:
            for name in names:
                if self.call(name, "leader") == name:
                    return name
            raise OSError("There is no leader.")

        return str(retry(find))

    def form(self) -> list[str]:
        """Starts all nodes, writes 0, and returns the nodes with the leader first."""
        self.start(*NAMES)
        retry(lambda: self.write(NAMES[0], 0))
        time.sleep(1)
        for name in NAMES:
            self.expect(name, 0)
        leader = self.leader_among(*NAMES)
        return sorted(NAMES, key=lambda name: name != leader)

    def _accept(self, source: str, target: str) -> None:
        while True:
            connection, _ = self.relays[source, target].accept()
            background(self._relay, connection, source, target)

    def _relay(self, near: socket.socket, source: str, target: str) -> None:
        with (
            near,
            socket.create_connection(self.addresses[target]) as far,
            near.makefile("rb") as requests,
            far.makefile("rb") as answers,
        ):
            for request in requests:
                message = Message(source, target, *json.loads(request).popitem())
                if (source, target) in self.cut or not self.passes_request(message):
                    return
                far.sendall(request)
                answer = answers.readline()
                if not answer or not self.passes_answer(message):
                    return
                near.sendall(answer)
