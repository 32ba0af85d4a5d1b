"""Tests what a run's copy of a Compose project can reach outside of itself."""

from __future__ import annotations

import os
import socket
from copy import deepcopy

import pytest

from harness.core.errors import UsageError
from harness.runs.plan.conflicts import check_options
from harness.runs.plan.options import spec_from
from harness.runtime.docker import compose, sealing

OUTSIDE = [
    {"external": True, "name": "mine"},
    {"external": {"name": "mine"}},
    {"driver": "macvlan", "driver_opts": {"parent": "eth0"}},
]


def project(network=None, **service):
    return {"services": {"a": {"image": "shop", **service}}, "networks": {"shop": network}}


@pytest.mark.parametrize("network", OUTSIDE)
def test_a_network_is_private_unless_it_is_shared(network, tmp_path):
    file = project(network, networks=["shop"])
    before = deepcopy(file)
    assert sealing.sealed(file, ())["networks"] == {"shop": {}}
    assert file == before
    sealing.check(file, tmp_path, ["shop"])
    assert sealing.sealed(file, ["shop"]) == file


@pytest.mark.parametrize("mode", ["bridge", "shop_default"])
def test_a_network_mode_that_names_a_network_gets_a_private_one(mode):
    file = project(network_mode=mode)
    made = compose.for_run(sealing.sealed(file, ()), [], {}, iter(["10.0.1.0/24"] * 2), False)
    assert "network_mode" not in made["services"]["a"]
    assert made["services"]["a"]["networks"] == {f"private-{mode}": {"ipv4_address": "10.0.1.11"}}
    assert sealing.sealed(file, [mode]) == file


@pytest.mark.parametrize(
    ("addresses", "subnets"),
    [
        (["172.28.5.2", "172.28.5.9"], ["172.28.5.0/24"]),
        (["172.28.1.2", "172.28.2.2"], ["172.28.0.0/22"]),
        (["172.28.5.1"], ["172.28.4.0/23"]),
        (["10.1.0.2", "fd00:1::2"], ["10.1.0.0/24", "fd00:1::/64"]),
    ],
)
def test_fixed_addresses_fit_into_the_private_network(addresses, subnets):
    services = {
        address: {"networks": {"shop": {f"ipv{6 if ':' in address else 4}_address": address}}}
        for address in addresses
    }
    made = sealing.sealed({"services": services, "networks": {"shop": OUTSIDE[0]}}, ())
    assert compose.fixed_subnets(made) == subnets
    assert made["networks"]["shop"].get("enable_ipv6", False) == (len(subnets) == 2)


def test_a_wrong_fixed_address_is_reported():
    with pytest.raises(UsageError, match=r"'10\.1\.0'"):
        sealing.sealed(project(OUTSIDE[0], networks={"shop": {"ipv4_address": "10.1.0"}}), ())


def test_a_proxy_of_the_user_finds_no_labels():
    file = project(labels={"traefik.enable": "true"})
    assert "labels" not in sealing.sealed(file, ())["services"]["a"]


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """A project's folder with a socket and a pipe."""
    monkeypatch.chdir(tmp_path)
    os.mkfifo("pipe")
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("db.sock")
    return tmp_path


@pytest.mark.parametrize(
    ("service", "name"),
    [
        ({"network_mode": "host"}, "host"),
        ({"pid": "host"}, "host"),
        ({"extra_hosts": ["host.docker.internal=host-gateway"]}, "host"),
        ({"network_mode": "container:vpn"}, "vpn"),
        ({"ipc": "container:db"}, "db"),
        ({"provider": {"type": "cloud"}}, "a"),
        ({"volumes": ["./db.sock:/db.sock:ro"]}, "./db.sock"),
        ({"devices": [{"source": "pipe"}]}, "./pipe"),
        ({"volumes": [{"type": "bind", "source": "/dev", "target": "/dev"}]}, "/dev"),
        ({"volumes": ["/run:/run:ro"]}, "/run"),
    ],
)
def test_what_cannot_be_sealed_is_refused_unless_it_is_shared(folder, service, name):
    with pytest.raises(UsageError, match=r"^Service a uses .* pass --share (\S+)\.$") as raised:
        sealing.check(project(**service), folder, ())
    advised = str(raised.value).rpartition(" ")[2].removesuffix(".")
    for shared in (name, advised):
        sealing.check(project(**service), folder, [shared])


@pytest.mark.parametrize(
    "service",
    [
        {"network_mode": "service:b", "ipc": "shareable"},
        {"network_mode": "none"},
        {"network_mode": "host", "profiles": ["debug"]},
        {"volumes": ["/dev/null:/etc/motd", "/sys:/sys:ro", ".:/app"], "devices": ["/dev/zero"]},
    ],
)
def test_what_changes_nothing_is_allowed(folder, service):
    sealing.check(project(**service), folder, ())
    assert sealing.sealed(project(**service), ()) == project(**service)


def test_a_name_that_shares_nothing_is_refused(tmp_path):
    with pytest.raises(UsageError, match="did you mean shop"):
        sealing.check(project(OUTSIDE[0]), tmp_path, ["shops"])
    with pytest.raises(UsageError, match="Remove --share shop"):
        sealing.check(project({"name": "fixed"}), tmp_path, ["shop"])
    with pytest.raises(UsageError, match="--share needs --compose"):
        check_options(spec_from({"server": "store", "client": "cat", "share": "shop"}))
