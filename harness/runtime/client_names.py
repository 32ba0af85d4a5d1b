"""Lets Python drivers resolve the cluster's names before this host's.

The name server in the clients' network is not enough. Many developers map the names of their
services to 127.0.0.1 in ``/etc/hosts``, and some systems ask systemd-resolved without a network.

C libraries and client programs may still fail to resolve a service's name on such hosts. They need
the address instead.
"""

from __future__ import annotations

import socket
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import cache, wraps
from typing import Any, TypeAlias

from harness.core.util.sockets import network_of

Names: TypeAlias = Mapping[str, Sequence[str]]
"""A name in lower case → its addresses."""

_tables: dict[bytes, Names] = {}
"""The network of some clients → their names."""


@contextmanager
def resolving(inside: socket.socket, names: Names) -> Iterator[None]:
    """While the block runs, threads in the network of ``inside`` resolve ``names`` first."""
    _wrap_getaddrinfo()
    network = network_of(inside)
    if network:
        _tables[network] = names
    try:
        yield
    finally:
        _tables.pop(network, None)


@cache
def _wrap_getaddrinfo() -> None:
    original = socket.getaddrinfo

    @wraps(original)
    def getaddrinfo(host: Any, *arguments: Any, **options: Any) -> Any:
        name = host.decode(errors="replace") if isinstance(host, bytes) else str(host)
        found = []
        for address in _addresses_of(name.lower()):
            with suppress(socket.gaierror):  # the caller may want only one version of IP
                found += original(address, *arguments, **options)
        return found or original(host, *arguments, **options)

    socket.getaddrinfo = getaddrinfo


def _addresses_of(name: str) -> Sequence[str]:
    """The addresses that a name has in the network of the calling thread."""
    if not any(name in names for names in list(_tables.values())):
        return ()
    with socket.socket() as made:
        return _tables.get(network_of(made), {}).get(name, ())
