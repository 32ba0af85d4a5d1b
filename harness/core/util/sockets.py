"""Tells to which network namespace a socket belongs."""

from __future__ import annotations

import socket
import sys

_SO_NETNS_COOKIE = 71


def network_of(made: socket.socket) -> bytes:
    """An id of the socket's network namespace. Empty except on Linux 5.14 or newer."""
    try:
        is_linux = sys.platform == "linux"
        return made.getsockopt(socket.SOL_SOCKET, _SO_NETNS_COOKIE, 8) if is_linux else b""
    except OSError:
        return b""
