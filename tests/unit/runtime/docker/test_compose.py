"""Tests how the harness changes a Compose file for a run."""

from __future__ import annotations

import socket
import sys
from typing import Any

import pytest

from harness.core.errors import EnvironmentFailure, UsageError
from harness.runtime.docker import compose, subnets
from harness.runtime.docker.host_ports import refuse_used_ports

SHOP: dict[str, Any] = {
    "name": "shop",
    "services": {
        "a": {"image": "shop:1", "container_name": "first", "ports": ["8001:8000"]},
        "b": {"image": "shop:1", "ports": [{"target": 8000, "published": 8002}]},
        "proxy": {"image": "nginx", "ports": ["80:80"], "networks": {"default": None, "out": {}}},
    },
    "networks": {"out": {"name": "fixed"}, "theirs": {"external": True}},
    "volumes": {"data": {"name": "precious"}, "shared": {"external": True}},
}


def for_run(publish: bool = False, **changes: Any) -> dict[str, Any]:
    free = iter(["10.0.1.0/24", "10.0.2.0/24"])
    return compose.for_run({**SHOP, **changes}, ("a", "b"), {"run": "$1"}, free, publish)


def test_fixed_names_are_removed() -> None:
    """With fixed names, two runs could not exist at the same time.

    A run would also use the containers and the data that the user already has.
    """
    made = for_run()
    assert "name" not in made and "name" not in made["networks"]["out"]
    assert made["volumes"] == {"data": {"labels": {"run": "$$1"}}, "shared": {"external": True}}
    assert made["networks"]["theirs"] == {"external": True}
    assert "container_name" not in made["services"]["a"]
    assert made["services"]["a"]["networks"]["default"]["aliases"] == ["first"]


def test_every_service_keeps_its_address() -> None:
    made = for_run()
    addresses = {
        name: {network: place["ipv4_address"] for network, place in it["networks"].items()}
        for name, it in made["services"].items()
    }
    assert made["networks"]["out"]["ipam"] == {"config": [{"subnet": "10.0.1.0/24"}]}
    assert addresses == {
        "a": {"default": "10.0.2.11"},
        "b": {"default": "10.0.2.12"},
        "proxy": {"default": "10.0.2.13", "out": "10.0.1.11"},
    }


def test_no_port_of_the_host_is_taken() -> None:
    assert not any("ports" in service for service in for_run()["services"].values())
    assert for_run(publish=True)["services"]["b"]["ports"] == ["127.0.0.1::8000"]


def test_in_a_virtual_machine_all_nodes_publish_the_ports_that_one_names() -> None:
    services = {"a": {"ports": ["80:8000"], "expose": ["9000"]}, "b": {}, "other": {"expose": [1]}}
    made = for_run(publish=True, services=services)["services"]
    assert made["b"]["ports"] == ["127.0.0.1::8000", "127.0.0.1::9000"]


@pytest.mark.parametrize(
    ("ports", "published"),
    [
        ([80], ":80"),
        (["81:80", "0.0.0.0:81:80", "[::]:81:80", ":::81:80"], "81:80"),
        (["192.168.0.2::80"], ":80"),
        (["81-82:91-92/udp"], "81-82:91-92/udp"),
        ([{"target": 80}], ":80/tcp"),
        (
            [{"target": 80, "published": "81-85", "host_ip": "::", "protocol": "udp"}],
            "81-85:80/udp",
        ),
    ],
)
def test_clients_in_the_hosts_network_get_ports_on_loopback(ports: Any, published: str) -> None:
    service = {"image": "shop", "ports": ports}
    file = {"services": {"node": service, "proxy": service}}
    made = compose.for_run(file, ["node"], {}, iter(["10.0.1.0/24"]), False, keeps_ports=True)
    assert made["services"]["proxy"]["ports"] == [f"127.0.0.1:{published}"]
    assert "ports" not in made["services"]["node"]


def test_a_port_that_a_program_has_is_refused() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        file = {"services": {"proxy": {"ports": [f"127.0.0.1:{port}:80"]}}}
        with pytest.raises(UsageError, match=f"Port {port} of service proxy is in use"):
            refuse_used_ports(file)
    with socket.socket() as unused:  # It keeps the port from other tests, but does not listen.
        unused.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        unused.bind(("127.0.0.1", 0))
        if sys.platform == "linux":
            refuse_used_ports({"services": {"proxy": {"ports": [f"{unused.getsockname()[1]}:80"]}}})


def test_clients_know_the_published_ports() -> None:
    assert compose.published_ports(SHOP) == {
        8001: ("a", 8000),
        8002: ("b", 8000),
        80: ("proxy", 80),
    }
    ports = ["[::1]:1-2:11-12/tcp", "3:13/udp", "14", "127.0.0.1::15", {"target": 16}]
    assert compose.published_ports({"services": {"x": {"ports": ports}}}) == {
        1: ("x", 11),
        2: ("x", 12),
    }


def test_a_dual_stack_network_gets_fixed_addresses_of_both_versions() -> None:
    made = for_run(networks={"default": {"enable_ipv6": True}})
    assert made["services"]["b"]["networks"]["default"] == {
        "ipv4_address": "10.0.1.12",
        "ipv6_address": "fd71:6872:0:1::c",
    }


def test_a_network_with_only_an_ipv6_subnet_also_gets_one_for_ipv4() -> None:
    network = {"enable_ipv6": True, "ipam": {"config": [{"subnet": "fd00::/64"}]}}
    settings = for_run(networks={"default": network})["services"]["b"]["networks"]["default"]
    assert settings == {"ipv4_address": "10.0.1.12", "ipv6_address": "fd00::c"}


def test_services_get_fixed_addresses_in_a_subnet_of_the_file() -> None:
    services = {name: {"networks": {"net": None}} for name in "abc"} | {
        "d": {"networks": {"net": {"ipv4_address": "10.5.0.12"}}}
    }
    pool = {"subnet": "10.5.0.0/28", "gateway": "10.5.0.14"}
    made = for_run(services=services, networks={"net": {"ipam": {"config": [pool]}}})
    numbers = [it["networks"]["net"]["ipv4_address"][7:] for it in made["services"].values()]
    assert numbers == ["11", "13", "2", "12"]


def test_a_subnet_that_only_asks_for_a_size_is_not_fixed() -> None:
    networks = {"default": {"ipam": {"config": [{"subnet": "0.0.0.0/24"}]}}}
    assert compose.fixed_subnets({"networks": networks}) == []
    made = for_run(networks=networks)
    assert made["networks"]["default"]["ipam"] == {"config": [{"subnet": "10.0.1.0/24"}]}
    assert made["services"]["b"]["networks"]["default"] == {"ipv4_address": "10.0.1.12"}


def test_only_subnets_that_are_in_use_are_moved() -> None:
    def network(subnet: str, **more: str) -> dict[str, Any]:
        return {"ipam": {"config": [{"subnet": subnet}]}, **more}

    command = "--peers 172.28.5.2:1,172.28.5.20:1,10.1.0.2:1 --version 1.172.28.5.2"
    networks = {"x": network("172.28.0.0/16"), "y": network("10.1.0.0/24")}
    networks["lan"] = network("192.168.0.0/24", driver="macvlan")
    file = {"services": {"a": {"command": command}}, "networks": networks}
    taken = ["172.28.7.0/24", "192.168.0.0/24", "10.192.0.0/12", "fd00::/64"]
    moves = subnets.moves("run", compose.fixed_subnets(file), taken)
    assert list(moves) == ["172.28.0.0/16"]
    start = moves["172.28.0.0/16"].removesuffix(".0.0/16")
    assert 208 <= int(start.removeprefix("10.")) < 224
    moved = compose.with_moved_subnets(file, moves)
    assert moved["services"]["a"]["command"] == command.replace("172.28", start, 2)
    assert moved["networks"] == {**networks, "x": network(f"{start}.0.0/16")}
    with pytest.raises(EnvironmentFailure, match="use a smaller subnet"):
        subnets.moves("run", ["10.0.0.0/8"], taken)


def test_the_original_file_is_not_changed() -> None:
    before = repr(SHOP)
    for_run()
    assert repr(SHOP) == before


def test_the_nodes_are_those_that_share_an_image() -> None:
    assert compose.nodes(SHOP, ()) == ("a", "b")
    assert compose.nodes(SHOP, ("proxy", "a")) == ("proxy", "a")


@pytest.mark.parametrize(
    ("service", "words"),
    [
        ({"network_mode": "host"}, "no network of its own"),
        ({"deploy": {"replicas": 3}}, "several containers"),
    ],
)
def test_a_service_that_cannot_be_a_node(service: dict[str, Any], words: str) -> None:
    with pytest.raises(UsageError, match=words):
        compose.nodes({"services": {"x": service}}, ("x",))
