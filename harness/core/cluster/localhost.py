"""The value of ``--localhost``, which says to which node each port of 127.0.0.1 belongs.

Ports that you do not list are private to each node. So a server cannot call a port that a client
has opened at ``localhost``, but it can answer a datagram.

A fault's ``port=`` means exactly that port, not the corresponding ports of the other nodes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from harness.core.errors import UsageError

_HOSTS = ("127.0.0.1", "localhost", "0.0.0.0", "::ffff:127.0.0.1", "")
_LAST_PORT = 65535


@dataclass(frozen=True, slots=True)
class Localhost:
    """The ports of each node. There are none without ``--localhost``."""

    ports: Mapping[str, tuple[int, ...]] = field(default_factory=dict)

    @classmethod
    def parse(cls, entries: Sequence[str], nodes: Sequence[str]) -> Localhost:
        """Reads one entry for each node, such as ``8001`` or ``8001+9001``.

        Raises:
            UsageError: the entries are wrong, or do not fit the nodes.
        """
        groups = [tuple(map(_port, entry.split("+"))) for entry in entries]
        for port, times in Counter(port for group in groups for port in group).items():
            if times > 1:
                raise UsageError(f"--localhost repeats port {port}. A port belongs to one node.")
        if groups and len(groups) != len(nodes):
            raise UsageError(
                f"--localhost needs one entry for each of the {len(nodes)} nodes, but has "
                f"{len(groups)}. Join the ports of one node with +, as in 8001+9001,8002+9002."
            )
        return cls(dict(zip(nodes, groups, strict=False)))

    def node_at(self, host: object, port: object) -> str | None:
        """The node to which an address such as localhost:8002 leads, if any."""
        if host in _HOSTS:
            for node, ports in self.ports.items():
                if port in ports:
                    return node
        return None

    def own_port(self, node: str, port: int) -> int:
        """The port of a node that corresponds to a port of any node. Other ports stay the same."""
        for ports in self.ports.values():
            for other, own in zip(ports, self.ports[node], strict=False):
                if other == port:
                    return own
        return port


def localhost_of(cluster: object) -> Localhost:
    """The ports that the nodes of a cluster have at 127.0.0.1."""
    request = getattr(cluster, "request", None)
    return request.localhost if request else Localhost()


def as_option(groups: Iterable[Iterable[int]]) -> str:
    """The option that gives the nodes these ports."""
    return "--localhost " + ",".join("+".join(map(str, group)) for group in groups)


def _port(text: str) -> int:
    if not (text.strip().isdecimal() and 0 < int(text) <= _LAST_PORT):
        raise UsageError(
            f"--localhost: {text!r} is not a port. List the port of each node, as in "
            "8001,8002,8003."
        )
    return int(text)
