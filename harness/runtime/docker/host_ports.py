"""Keeps a run from publishing a port that a program of this host has."""

from __future__ import annotations

import errno
import socket

from harness.core.errors import UsageError
from harness.runtime.docker.compose import published_ports
from harness.runtime.docker.compose_config import File

_ADDRESSES = ("127.0.0.1", "0.0.0.0", "::1", "::")
"""macOS refuses a port only for exactly the address at which a program listens."""


def refuse_used_ports(file: File) -> None:
    """Raises UsageError, because clients would reach that program, or the run its requests."""
    for port, (service, _) in published_ports(file).items():
        if _is_in_use(port):
            raise UsageError(
                f"Port {port} of service {service} is in use on this host. Stop the program that "
                "has it, or publish another port."
            )


def _is_in_use(port: int) -> bool:
    """Whether a program listens on a TCP port that ``localhost`` leads to."""
    for address in _ADDRESSES:
        try:
            with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                probe.bind((address, port))
        except OSError as error:
            if error.errno == errno.EADDRINUSE:
                return True
    return False
