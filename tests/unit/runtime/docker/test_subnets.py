"""Tests how the subnet of a cluster is chosen."""

from __future__ import annotations

import ipaddress
from functools import cache
from pathlib import Path

from hypothesis import given
from hypothesis import strategies as st

from harness.runtime.docker import subnets

ROUTES = """\
Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT
eth0\t00000000\t010200C0\t0003\t0\t0\t0\t00000000\t0\t0\t0
docker0\t000011AC\t00000000\t0001\t0\t0\t0\t0000FFFF\t0\t0\t0
eth0\t000200C0\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0
"""

networks = st.builds(
    lambda address, bits: str(ipaddress.ip_network((address, bits), strict=False)),
    st.integers(0, (1 << 32) - 1)
    | st.integers(
        int(ipaddress.ip_address("10.213.0.0")), int(ipaddress.ip_address("10.213.255.255"))
    ),
    st.integers(8, 32),
)


@cache
def bounds(text: str) -> tuple[int, int]:
    network = ipaddress.ip_network(text)
    return int(network[0]), int(network[-1])


def overlap(one: str, other: str) -> bool:
    (first, last), (other_first, other_last) = bounds(one), bounds(other)
    return first <= other_last and other_first <= last


@given(st.text(min_size=1), st.lists(networks, max_size=8))
def test_candidates_are_all_free_subnets(run_id: str, taken: list[str]) -> None:
    found = list(subnets.candidates(run_id, taken))
    every = [str(net) for pool in subnets.POOLS for net in pool.subnets(new_prefix=24)]
    free = [net for net in every if not any(overlap(net, other) for other in taken)]
    assert sorted(found) == sorted(free)


def test_two_runs_rarely_choose_the_same_subnet() -> None:
    firsts = {next(subnets.candidates(f"{number:08x}", ())) for number in range(20)}
    assert len(firsts) > 15


def test_ipv6_networks_are_no_obstacle() -> None:
    assert next(subnets.candidates("a", ["fd00::/8"])) == next(subnets.candidates("a", ()))


def test_nodes_have_addresses_of_their_own() -> None:
    nodes = tuple(f"n{number}" for number in range(subnets.MAX_NODES))
    given_out = subnets.addresses("10.213.7.0/24", nodes)
    assert list(given_out) == list(nodes)
    network = ipaddress.ip_network("10.213.7.0/24")
    reserved = {subnets.gateway(str(network)), str(network[0]), str(network[-1])}
    assert len({*given_out.values(), *reserved}) == len(nodes) + len(reserved)
    assert all(ipaddress.ip_address(address) in network for address in given_out.values())


def test_routes_of_the_host_are_read(tmp_path: Path) -> None:
    path = tmp_path / "route"
    path.write_text(ROUTES)
    assert subnets.host_routes(path) == ("172.17.0.0/255.255.0.0", "192.0.2.0/255.255.255.0")
    assert subnets.host_routes(tmp_path / "none") == ()
    assert "10.213.0.0/24" in list(subnets.candidates("x", subnets.host_routes(path)))
