"""Registers and lists in PySyncObj, a library that replicates Python objects by Raft."""

from __future__ import annotations

import json
import socket
from collections.abc import Mapping
from typing import Any

from harness.core.cluster import Place, ServerSpec
from harness.core.errors import Failed
from harness.core.programs import Program, kept
from harness.core.promises import MAJORITY, ON, SERVES
from harness.core.protocols import TargetOptions
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.target import CustomTarget


class Replicated:
    """A client for one node."""

    value_type = str

    def __init__(self, node: Node) -> None:
        self.connection = socket.create_connection(node.address(7000), 5)
        self.lines = self.connection.makefile("rwb")

    def read(self, key: str) -> Any:
        """The value or the list of a key. The read goes through the log, so it is up to date."""
        return self.ask("read", key)

    def write(self, key: str, value: int) -> None:
        """Writes a key. Returns when a majority has the write."""
        self.ask("write", key, value)

    def append(self, key: str, element: str) -> None:
        """Appends to a list. Returns when a majority has the element."""
        self.ask("append", key, element)

    def cas(self, key: str, old: int | None, new: int) -> Any:
        """Writes a key if it has the expected value. Returns whether it did."""
        return self.ask("cas", key, (old, new))

    def leader(self) -> str:
        """The leader's address, as far as the node knows it."""
        return str(self.ask("leader"))

    def ask(self, f: str, key: str = "", value: Any = None) -> Any:
        """Sends a request to the node and returns the result. Each message is one line of JSON."""
        self.lines.write(json.dumps({"f": f, "key": key, "value": value}).encode() + b"\n")
        self.lines.flush()
        line = self.lines.readline()
        if not line:
            raise ConnectionResetError("the connection ended")
        answer = json.loads(line)
        if "fail" in answer:
            raise Failed(answer["fail"])
        if "unknown" in answer:
            raise OSError(answer["unknown"])
        return answer["ok"]

    def close(self) -> None:
        """Closes the connection."""
        self.connection.close()


class Local(Replicated):
    """A client that reads the node's own copy, which can be old."""

    def read(self, key: str) -> Any:
        return self.ask("look", key)


class PySyncObj(CustomTarget):
    """PySyncObj, a Python library that replicates objects by Raft, here registers and lists."""

    name = "pysyncobj"
    promise = "linearizable writes, and reads that go through the log"
    failover = MAJORITY
    copies = ON
    after_disk_error = SERVES
    choices: Mapping[str, tuple[str, ...]] = {
        "reads": ("log", "local"),
        "journal": ("yes", "no"),
        "version": ("0.3.17", "0.3.15"),
    }
    programs = (Program("pysyncobj/syncobj.py", origin="pypi:pysyncobj@0.3.17"),)
    takes_flags = False
    command = "python3 -m harness.target.adapters.systems.pysyncobj_node"

    def __init__(self, options: TargetOptions) -> None:
        self.caller = Local if options.choices["reads"] == "local" else Replicated
        self._journal = options.choices["journal"] == "yes"
        origin = f"pypi:pysyncobj@{options.choices['version']}"
        self.programs = (Program("pysyncobj/syncobj.py", origin=origin),)
        super().__init__(options)

    def settings(self) -> Mapping[str, object]:
        """What the clients ask for, and the options of the servers."""
        reads = "from the node's own copy" if self.caller is Local else "through the log"
        version = self._options.choices["version"]
        server = {"journal": self._journal, "server": f"PySyncObj {version}"}
        return {"reads": reads, "retries": "none", **self._of_own_servers(server)}

    def server(self, place: Place) -> ServerSpec:
        """The command that starts a node. It uses the harness's own Python with this library."""
        if self._options.server:
            return super().server(place)
        others = (at for node, at in place.addresses.items() if node != place.node)
        argv = (place.python, *self.command.split()[1:], place.addresses[place.node])
        journal = f"{place.home}/data/journal" if self._journal else ""
        code = f"{place.code}:{kept(self.programs[0].origin)}"
        return ServerSpec((*argv, ",".join(others), journal), {"PYTHONPATH": code})
