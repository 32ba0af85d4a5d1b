"""Three servers for the proofs. They talk through relays on Unix sockets, which can drop messages.

A server looks for its peers' sockets in its own folder, so each link can have its own relay.
"""

import json
import os
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass
from itertools import permutations
from pathlib import Path
from threading import Thread
from typing import Any

from ovsdb_store import Store, messages

NODES = "abc"
NO_ANSWER = "no answer"
SCHEMA = Path(__file__).absolute().with_name("schema.json")


@dataclass(frozen=True)
class Message:
    source: str
    target: str
    kind: str
    has_entries: bool


def happens(condition: Callable[[], object], seconds: float = 15) -> bool:
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with suppress(OSError):
            if condition():
                return True
        time.sleep(0.05)
    return False


def wait_until(condition: Callable[[], object]) -> None:
    if not happens(condition, 30):
        raise TimeoutError("The cluster did not reach the state that the proof needs.")


def connect(path: Path) -> socket.socket:
    stream = socket.socket(socket.AF_UNIX)
    stream.settimeout(8)
    stream.connect(str(path))
    return stream


class Cluster:
    def __init__(self, work: Path, folder: Path, defect: str) -> None:
        self.work, self.folder = work, folder
        self.environment = os.environ | {
            "DEFECT": defect,
            "DEFECT_LOG": str(folder / "acts"),
            "LD_PRELOAD": str(work / "proof_preload.so"),
        }
        self.servers: dict[str, subprocess.Popen[bytes]] = {}
        self.listeners: list[socket.socket] = []
        self.dropped: list[Message] = []
        self.heal()

    def form(self) -> None:
        """Starts all nodes. Afterwards a is the leader, and the key k is 1."""
        for source, target in permutations(NODES, 2):
            (self.folder / source).mkdir(exist_ok=True)
            path = str(self.folder / source / target)
            self.listeners.append(listener := socket.create_server(path, family=socket.AF_UNIX))
            Thread(target=self._accept, args=(listener, source, target), daemon=True).start()
        self._run("a", "ovsdb-tool", "create-cluster", "db", str(SCHEMA), "unix:a").wait()
        self.start("a")
        wait_until(lambda: self.call("a", Store.create_barrier) is None)
        self.call("a", Store.write, "k", 1)
        self.join("b")
        self.join("c")

    def join(self, node: str) -> None:
        self.file(node).unlink(missing_ok=True)
        self._run(
            node, "ovsdb-tool", "join-cluster", "db", "store", f"unix:{node}", "unix:a"
        ).wait()
        self.start(node)
        wait_until(lambda: self.call(node, Store.read, "k"))
        time.sleep(0.5)

    def start(self, nodes: str) -> None:
        for node in nodes:
            sockets = "--remote=punix:data", "--unixctl=control"
            self.servers[node] = self._run(node, "ovsdb-server", *sockets, "db")

    def kill(self, nodes: str) -> None:
        for node in nodes:
            server = self.servers.pop(node)
            server.kill()
            server.wait()

    def restart(self, nodes: str) -> None:
        self.kill(nodes)
        self.start(nodes)

    def file(self, node: str) -> Path:
        return self.folder / node / "db"

    def lose_unsynced(self, node: str) -> None:
        file = self.file(node)
        sizes = file.with_name(f"synced.{file.stat().st_ino}").read_text().split()
        os.truncate(file, int(sizes[-1]))

    def drop(self, rule: Callable[[Message], bool]) -> None:
        self.rule = rule

    def isolate(self, node: str) -> None:
        self.drop(lambda message: node in (message.source, message.target))

    def heal(self) -> None:
        self.drop(lambda _: False)

    def call(self, node: str, method: Callable[..., Any], *arguments: object) -> Any:
        with closing(Store(lambda name: connect(self.folder / node / name))) as store:
            return method(store, *arguments)

    def read(self, node: str, key: str = "k") -> Any:
        """Retries for 15 seconds."""
        answers: list[object] = []
        happens(lambda: answers.append(self.call(node, Store.read, key)) or answers)
        return answers[0] if answers else NO_ANSWER

    def wait_for_leader(self, nodes: str) -> None:
        wait_until(lambda: any(self.call(node, Store.leader) for node in nodes))

    def close(self) -> None:
        self.kill("".join(self.servers))
        for listener in self.listeners:
            listener.shutdown(socket.SHUT_RDWR)

    def _run(self, node: str, program: str, *arguments: str) -> subprocess.Popen[bytes]:
        home = self.folder / node
        command = [str(self.work / program), "-vsyslog:off", *arguments]
        environment = self.environment | {"OVS_RUNDIR": str(home)}
        with (home / "log.txt").open("a") as log:
            return subprocess.Popen(command, cwd=home, env=environment, stdout=log, stderr=log)

    def _accept(self, listener: socket.socket, source: str, target: str) -> None:
        with listener, suppress(OSError):
            while True:
                near, _ = listener.accept()
                try:
                    far = connect(self.folder / target / target)
                except OSError:
                    near.close()
                    continue
                Thread(target=self._relay, args=(near, far, source, target), daemon=True).start()
                Thread(target=self._relay, args=(far, near, target, source), daemon=True).start()

    def _relay(self, inlet: socket.socket, outlet: socket.socket, source: str, target: str) -> None:
        with suppress(OSError):
            for content in messages(inlet):
                has_entries = any(part.get("log") for part in content.get("params", []))
                message = Message(source, target, content.get("method", "echo"), has_entries)
                if self.rule(message):
                    self.dropped.append(message)
                else:
                    outlet.sendall(json.dumps(content).encode())
        with suppress(OSError):
            outlet.shutdown(socket.SHUT_RDWR)
