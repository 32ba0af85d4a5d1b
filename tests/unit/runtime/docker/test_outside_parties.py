"""Tests cases that only some hosts, engines and versions of Compose have."""

from contextlib import nullcontext
from unittest.mock import MagicMock

import pytest

from harness.agent.network.host_names import is_unknown
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.protocols import Containers
from harness.runtime.docker import compose, compose_config
from harness.runtime.docker.compose_services import group_services
from harness.runtime.docker.engine import Engine
from harness.runtime.docker.runtime import DockerRuntime
from harness.runtime.netns.environment import inherited


def test_each_node_has_its_own_hostname(monkeypatch):
    monkeypatch.setenv("HOSTNAME", "runner")
    assert inherited("n2")["HOSTNAME"] == "n2"


def test_a_service_with_a_provider_is_no_node():
    file = {"services": {"db": {"image": "db"}, "model": {"provider": {"type": "model"}}}}
    assert compose.nodes(file, ()) == ("db",)
    with pytest.raises(UsageError, match="model has a provider"):
        compose.nodes(file, ["model"])


def test_an_internal_network_has_an_address_of_the_host():
    engine = MagicMock()
    pools = [{"Subnet": "10.1.0.0/24"}, {"Subnet": "fd00::/64", "Gateway": "fd00::9"}]
    network = {"Driver": "bridge", "Internal": True, "IPAM": {"Config": pools}}
    engine._api.inspect_network.return_value = network
    assert Engine.host_addresses(engine, "back") == ["10.1.0.1", "fd00::9"]


@pytest.mark.parametrize(
    ("host", "unknown"), [("127.0.1.1", True), ("::1", True), ("10.0.0.1", False)]
)
def test_a_name_with_a_loopback_address_is_replaced(host, unknown):
    assert is_unknown([(2, 1, 6, "", (host, 0))]) == unknown


@pytest.mark.parametrize(
    ("api", "version", "upgrade", "is_refused"),
    [
        ("1.45", "1.29.2", "new", True),
        ("1.100", "1.29.2", "new", True),
        ("1.44", "1.29.2", "new", False),
        ("1.45", "2.24.6", "new", False),
        ("1.45", "1.29.2", "", False),
    ],
)
def test_compose_1_cannot_upgrade_on_docker_26(monkeypatch, api, version, upgrade, is_refused):
    pytest.importorskip("docker")
    monkeypatch.setattr(Engine, "connect", lambda: Engine(MagicMock(**{"api.api_version": api})))
    monkeypatch.setattr(compose_config, "command", lambda: ("sh", "-c", f"echo {version}"))
    monkeypatch.setattr(compose_config, "read", lambda _: {"services": {"a": {"image": "old"}}})
    refusal = pytest.raises(EnvironmentFailure, match="docker-compose-v2")
    with refusal if is_refused else nullcontext():
        DockerRuntime().nodes_of(Containers("compose.yml", upgrade=upgrade), ())


def test_too_many_replicas_are_refused():
    with pytest.raises(UsageError, match="40 nodes"):
        group_services({"kv": {"image": "kv", "deploy": {"replicas": 40}}}, ())
