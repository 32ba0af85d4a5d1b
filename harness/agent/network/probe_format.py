"""How shapers recognise probes. Their process starts sooner without the module that sends them."""

from __future__ import annotations

MAX_BYTES = 64
PORT_MARK = b"quorum-port:"
"""A probe of a port begins with this and the port in two bytes, where a filter of tc finds them."""
PORT_END = len(PORT_MARK) + 2
UNUSED_PORT = 1
"""The harness connects to this port to measure the delay of clients."""


def probed_port(datagram: bytes) -> int | None:
    """The port whose packets a probe stands for. None if the datagram is no such probe."""
    if not datagram.startswith(PORT_MARK):
        return None
    return int.from_bytes(datagram[len(PORT_MARK) : PORT_END], "big")
