"""Extends the basic client for OVSDB with the commands of ``ovs-appctl``."""

import json
import re
import socket
from contextlib import suppress
from pathlib import Path
from runpy import run_path
from typing import Any

import harness

Rows: Any = run_path(str(Path(__file__).with_name("rows.py")))["Ovsdb"]


def command(node: harness.Node, name: str, *arguments: str) -> str:
    """Runs a command of ``ovs-appctl`` at a node, and returns its output."""
    with socket.create_connection(node.address(6641), timeout=10) as connection:
        connection.sendall(json.dumps({"id": 0, "method": name, "params": arguments}).encode())
        received = b""
        while data := connection.recv(1 << 16):
            received += data
            with suppress(json.JSONDecodeError):
                answer = json.loads(received)
                if answer["error"]:
                    raise RuntimeError(answer["error"])
                return str(answer["result"])
    raise ConnectionResetError("the server closed the connection")


class Ovsdb(Rows):
    def __init__(self, node: harness.Node) -> None:
        super().__init__(node)
        self.node = node

    def set_up_cluster(self) -> None:
        if len(self.members()) < len(self.node.seeds(6643)):
            raise harness.Failed("some servers have not joined yet")

    def members(self) -> list[str]:
        servers = command(self.node, "cluster/status", "test").partition("\nServers:")[2]
        return re.findall(r" at tcp:([^)]+)\)", servers)

    def remove_member(self, node: harness.Node) -> bool:
        if (address := f"{node.host}:6643") not in self.members():
            return True
        command(self.node, "cluster/kick", "test", f"tcp:{address}")
        return False  # The command only starts the removal.

    def add_member(self, node: harness.Node) -> bool:
        # A server with an empty disk asks to join when it starts.
        return f"{node.host}:6643" in self.members()

    def compact(self) -> None:
        command(self.node, "ovsdb-server/compact", "test")
