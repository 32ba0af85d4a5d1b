"""Chooses a subnet for a cluster: a private one that is not in use on this host."""

from __future__ import annotations

import ipaddress
import zlib
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from harness.core.errors import EnvironmentFailure

ROUTES = Path("/proc/net/route")
POOLS = (ipaddress.ip_network("10.213.0.0/16"), ipaddress.ip_network("172.29.0.0/16"))
"""The ranges of candidates: private (RFC 1918), and outside of Docker's default address pools."""

_SPARE_POOLS = {4: ipaddress.ip_network("10.192.0.0/11"), 6: ipaddress.ip_network("fd72::/16")}
"""Version of IP → the range of subnets that replace those of the user."""

MAX_NODES = 200
_FIRST_NODE = 11


def candidates(run_id: str, taken: Iterable[str]) -> Iterator[str]:
    """Free /24 subnets from :data:`POOLS`, each once.

    The run's id decides where the search begins, so two runs that start together rarely choose the
    same subnet. If they do, the engine refuses the subnet to the second run, which then tries its
    next candidate.
    """
    used = [ipaddress.ip_network(subnet, strict=False) for subnet in taken]
    all_subnets = [subnet for pool in POOLS for subnet in pool.subnets(new_prefix=24)]
    first = zlib.crc32(run_id.encode()) % len(all_subnets)
    for subnet in all_subnets[first:] + all_subnets[:first]:
        if not any(subnet.version == other.version and subnet.overlaps(other) for other in used):
            yield str(subnet)


def moves(
    run_id: str,
    wanted: Iterable[str],
    taken: Iterable[str],
    claim: Callable[[str], bool] = lambda _: True,
) -> dict[str, str]:
    """Maps each ``wanted`` subnet that overlaps a ``taken`` one to a free subnet of its size.

    ``claim`` reserves a subnet. It returns False if another run has done so, whose network may not
    exist yet.

    Raises:
        EnvironmentFailure: no subnet of this size is free.
    """
    used = [ipaddress.ip_network(it, strict=False) for it in taken]
    subnets = {it: ipaddress.ip_network(it, strict=False) for it in wanted}

    def can_have(subnet: ipaddress.IPv4Network | ipaddress.IPv6Network) -> bool:
        return not any(map(subnet.overlaps, used)) and claim(str(subnet))

    colliding = {text: it for text, it in subnets.items() if not can_have(it)}
    used += subnets.values()
    found = {}
    for text, subnet in colliding.items():
        pool = _SPARE_POOLS[subnet.version]
        count = pool.num_addresses // subnet.num_addresses
        first = zlib.crc32(run_id.encode())
        starts = (
            pool[(first + it) % count * subnet.num_addresses] for it in range(min(count, 999))
        )
        others = (ipaddress.ip_network((start, subnet.prefixlen)) for start in starts)
        free = next(filter(can_have, others), None)
        if free is None:
            raise EnvironmentFailure(
                f"subnet {text} is in use, and no other of its size is free: use a smaller subnet, "
                "or remove the network that has it"
            )
        used.append(free)
        found[text] = str(free)
    return found


def has_spare_pool(network: ipaddress.IPv4Network | ipaddress.IPv6Network) -> bool:
    """Whether a range contains all subnets that :func:`moves` can choose."""
    pool = _SPARE_POOLS[network.version]
    return network.prefixlen <= pool.prefixlen and network.overlaps(pool)


def is_in(address: str, subnets: Iterable[str]) -> bool:
    """Whether a text is an address in one of these subnets."""
    try:
        parsed = ipaddress.ip_address(address)
    except ValueError:
        return False
    return any(parsed in ipaddress.ip_network(subnet, strict=False) for subnet in subnets)


def for_ipv6(subnet: str) -> str:
    """A private IPv6 subnet that belongs to this IPv4 subnet."""
    _, second, third, _ = ipaddress.ip_network(subnet).network_address.packed
    return f"fd71:6872:{second:x}:{third:x}::/64"


def gateway(subnet: str) -> str:
    """The host's own address in the subnet."""
    return str(ipaddress.ip_network(subnet)[1])


def addresses(subnet: str, nodes: Iterable[str]) -> dict[str, str]:
    """Node → its fixed address."""
    network = ipaddress.ip_network(subnet)
    return {node: str(network[_FIRST_NODE + index]) for index, node in enumerate(nodes)}


def unused_addresses(subnet: str, taken: Iterable[str]) -> Iterator[str]:
    """Addresses for containers in a subnet. The lowest ones are left to the engine if possible."""
    network, used = ipaddress.ip_network(subnet, strict=False), {*map(ipaddress.ip_address, taken)}
    numbers = range(2, min(network.num_addresses - 1, 1000))
    for number in sorted(numbers, key=lambda it: it < _FIRST_NODE):
        if network[number] not in used:
            yield str(network[number])


def host_routes(path: Path = ROUTES) -> tuple[str, ...]:
    """The subnets that this host has routes to, without the default route. Empty on hosts without
    ``/proc``."""
    try:
        lines = path.read_text().splitlines()[1:]
    except OSError:
        return ()
    found = []
    for line in lines:
        fields = line.split()
        if len(fields) < 8:
            continue
        # The addresses are little-endian hexadecimal numbers.
        destination, mask = (
            ipaddress.ip_address(bytes.fromhex(fields[column])[::-1]) for column in (1, 7)
        )
        if int(mask):
            found.append(f"{destination}/{mask}")
    return tuple(found)
