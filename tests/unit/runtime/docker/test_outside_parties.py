"""Tests cases that only some hosts, engines and versions of Compose have."""

from unittest.mock import MagicMock

import pytest

from harness.agent.network.host_names import is_unknown
from harness.core.errors import UsageError
from harness.runtime.docker import compose
from harness.runtime.docker.compose_services import group_services
from harness.runtime.docker.engine import Engine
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


def test_too_many_replicas_are_refused():
    with pytest.raises(UsageError, match="40 nodes"):
        group_services({"kv": {"image": "kv", "deploy": {"replicas": 40}}}, ())
