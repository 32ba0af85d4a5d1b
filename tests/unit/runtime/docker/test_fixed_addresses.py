"""Tests when further runs may get other subnets than a Compose file sets. The engine is false."""

from __future__ import annotations

import os
from dataclasses import replace
from unittest.mock import Mock

import pytest

from harness.agent.disk import copies
from harness.runs import sharing
from harness.runs.plan.options import spec_from
from harness.runtime.docker import compose_config, fixed_addresses, images, subnets
from harness.runtime.docker.engine import Engine, EngineFailure

SUBNET, PEER = "172.28.0.0/16", "172.28.5.2"


def image(content, **others):
    return [images.archive({"etc/peers": content, **others}).getvalue()]


@pytest.fixture
def engine(monkeypatch):
    engine = Mock(inspect_image=lambda _: {"Config": {}}, export=lambda *_: image(b"\0 10.0.0.1"))
    engine.has_path.return_value = False
    monkeypatch.setattr(Engine, "connect", lambda: engine)
    monkeypatch.setattr(fixed_addresses.images, "existing", lambda _: "ours")
    return engine


@pytest.fixture
def shared(monkeypatch, tmp_path, engine):
    """Returns what the runs share, if the service and the file have these additions."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sharing, "written_outside", lambda *_: "")
    (tmp_path / "client.py").write_text("PORT = 8000")

    def ask(service=None, client="client.py", upgrade="", **more):
        usual = {"image": "store", "command": f"--peer {PEER}:7000"}
        file = {
            "services": {"a": usual | (service or {})},
            "networks": {"default": {"ipam": {"config": [{"subnet": SUBNET}]}}},
        }
        monkeypatch.setattr(compose_config, "read", lambda *_: file | more)
        spec = spec_from({"compose": "compose.yml", "client": client, "nodes": "a"})
        spec = replace(spec, upgrade=upgrade)
        return sharing.shared_by_options(spec, "docker") or sharing.shared_at_work(
            spec, 0, tmp_path
        )

    return ask


def test_addresses_in_the_file_and_in_mounted_texts_can_move(shared, tmp_path):
    (tmp_path / "peers.conf").write_text(f"peer {PEER}\n")
    mounts = ["./peers.conf:/peers.conf:ro", "./missing:/data"]
    assert not shared({"volumes": mounts, "extra_hosts": [f"b:{PEER}"]})


@pytest.mark.parametrize(
    ("service", "more", "named"),
    [
        ({"entrypoint": "start 172.28.5.$$i"}, {}, "the Compose file"),
        ({"build": {"args": {"PEER": PEER}}}, {}, "the build of a"),
        ({}, {"volumes": {"old": {"external": True}}}, "the volume old"),
        ({}, {"configs": {"peers": {"file": "text"}}}, "peers in configs"),
        ({}, {"secrets": {"key": {"file": "missing"}}}, "key in secrets"),
        ({"volumes": ["./binary:/peers"]}, {}, "binary"),
        ({"volumes": ["./scripts:/scripts:ro"]}, {}, "scripts/start.sh"),
    ],
)
def test_what_a_run_cannot_replace_is_named(shared, tmp_path, service, more, named):
    (tmp_path / "text").write_text(PEER)
    (tmp_path / "binary").write_text(f"\0{PEER}")
    (tmp_path / "scripts").mkdir()
    (tmp_path / "scripts/start.sh").write_text(f"join {PEER} 172.28.5.$i")
    words = shared(service, **more)
    assert SUBNET in words and words.endswith(named)


def test_a_mount_that_is_too_large_for_a_copy_keeps_its_addresses(shared, tmp_path, monkeypatch):
    (tmp_path / "large").write_text(PEER)
    monkeypatch.setattr(copies, "MAX_BYTES", len(PEER) - 1)
    assert shared({"volumes": ["./large:/large:ro"]}).endswith("large")


def test_a_mount_that_only_the_engine_sees_is_unknown(shared, engine):
    engine.has_path.return_value = True
    assert shared({"volumes": ["./hidden:/etc/store"]}).endswith("hidden")


@pytest.mark.parametrize(
    "changes",
    [
        {"export": lambda *_: image(b"peers=172.28.5.3")},
        {"inspect_image": lambda _: {"Config": {"Env": [f"PEER={PEER}"]}}},
        {"export": Mock(side_effect=EngineFailure("no such image"))},
    ],
)
def test_addresses_in_an_image_are_found(shared, engine, changes):
    engine.configure_mock(**changes)
    assert shared().endswith("the image store")


def test_the_image_of_an_upgrade_counts_too(shared, engine):
    engine.export = lambda name, _: image(PEER.encode() if name == "new" else b"")
    assert shared(upgrade="new").endswith("/etc/peers of the image new")


def test_a_file_of_a_built_image_can_be_ignored(shared, engine):
    engine.export = lambda *_: image(b"", **{"app/compose.yml": PEER.encode()})
    assert shared({"build": "/shop"}).endswith(
        "/app/compose.yml of the image store. If no server reads this file, add it to .dockerignore"
    )


@pytest.mark.parametrize(
    ("rule", "is_fixed"),
    [
        ("host all all 172.16.0.0/12 trust", True),
        ("host all all 172.16.0.0 255.240.0.0 trust", True),
        ("CREATE USER app@'172.28.%'", True),
        ("allow 172.*", True),
        ("allow 172.28.0.0/16", False),
        ("allow 0.0.0.0/0 192.168.0.0/16", False),
        ("allow 10.0.0.0/8 172.16.0.0/12", False),
    ],
)
def test_a_range_that_a_moved_run_would_leave_is_found(
    shared, tmp_path, monkeypatch, rule, is_fixed
):
    monkeypatch.delenv("PYTEST_CURRENT_TEST")  # It has the rule, and the environment is searched.
    (tmp_path / "rules").write_text(rule)
    assert shared({"volumes": ["./rules:/rules:ro"]}).endswith("rules") is is_fixed


def test_a_list_of_all_private_ranges_excuses_only_its_own_file(shared, engine):
    engine.export = lambda *_: image(b"172.16.0.0/12", a_library=b"10.0.0.0/8 172.16.0.0/12")
    assert shared().endswith("/etc/peers of the image store")


def test_an_address_is_found_across_two_chunks():
    assert fixed_addresses.contains([b"peers=172.2", b"8.5.3"], [b"172.28.5."])


@pytest.mark.parametrize("client", ["own.py", "own.py:Store", "own:Store", "python3 own.py"])
def test_addresses_in_the_imports_of_the_client_are_found(shared, tmp_path, client):
    (tmp_path / "own.py").write_text("import own_nodes")
    (tmp_path / "own_nodes.py").write_text(f"FIRST = '{PEER}'")
    assert shared(client=client).endswith("own_nodes.py")


def test_addresses_in_options_and_variables_are_found(shared, monkeypatch):
    assert shared(client=f"cat {PEER}").endswith("an option")
    monkeypatch.setattr(os, "environ", {**os.environ, "FIRST": PEER})
    assert shared().endswith("the environment")


@pytest.mark.parametrize(
    ("text", "is_found"),
    [(b"[FD00:DB8:9::3]", True), (b"fd00:0db8:0009:0000::3", True), (b"fd00:db8:90::3", False)],
)
def test_ipv6_addresses_are_found_in_each_spelling(text, is_found):
    wanted = fixed_addresses.beginnings(["fd00:db8:9::/64"], "")
    assert fixed_addresses.contains([text], wanted) is is_found


def test_runs_that_begin_together_get_different_subnets():
    claimed = set()

    def claim(subnet):
        is_new = subnet not in claimed
        claimed.add(subnet)
        return is_new

    first, second, third = (subnets.moves("same", [SUBNET], [], claim) for _ in range(3))
    assert not first and len({SUBNET, second[SUBNET], third[SUBNET]}) == 3
