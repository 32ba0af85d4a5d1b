"""Tests which systems get only one run at a time."""

import subprocess
import sys
from types import SimpleNamespace
from typing import cast

import pytest

from harness.core.plan import Plan
from harness.core.programs import kept
from harness.debug.calm_run import inherits_damage
from harness.runs import sharing
from harness.runs.plan.options import spec_from
from harness.runtime.docker import compose_config


@pytest.mark.parametrize(
    ("server", "shared"),
    [
        ("store --dir {data}/db --peer http://{address}:80/tmp --path /health", ""),
        (f"{sys.executable} {__file__} --lib /usr/share/java --log /dev/null", ""),
        ("env PYTHONPATH=/tmp:/var PATH=/tmp store", ""),
        (f"sh start.sh {kept('conda:store@1.0')}/share/java", ""),
        ("env PATH=/var DB_PATH=/tmp store", "/tmp"),
        ("store --dir=/var/lib/store/{node}", "/var/lib/store/{node}"),
        ("sh -c 'store >/tmp/no-such.log'", "/tmp/no-such.log"),
        ("store --listen unix:///tmp/no-such.sock", "/tmp/no-such.sock"),
    ],
)
def test_only_namespaces_share_the_folders_of_a_command(server, shared):
    spec = spec_from({"server": server, "client": "cat"})
    assert sharing.shared_by_options(spec, "netns") == shared
    assert not sharing.shared_by_options(spec, "docker")


@pytest.mark.parametrize(
    ("options", "runtime"),
    [
        ({"containers": "a,b"}, "docker"),
        ({"runtime": "none"}, "none"),
        ({"hosts": "a", "unit": "store"}, "ssh"),
        ({"server": "store", "host-network": True}, "netns"),
        ({"server": "store"}, "from a plug-in"),
    ],
)
def test_servers_outside_our_own_networks_are_shared(options, runtime):
    assert sharing.shared_by_options(spec_from({"client": "cat", **options}), runtime)


FIXED = {"ipam": {"config": [{"subnet": "10.1.0.0/24"}]}}


@pytest.mark.parametrize(
    ("proxy", "network", "is_shared", "keeps_state"),
    [
        ({"volumes": ["./data:/data", "/cache"], "network_mode": "service:a"}, None, False, False),
        ({"ports": ["80:80"]}, None, True, False),
        ({}, {"external": True}, False, False),
        ({"devices": ["/dev/fuse"]}, None, True, True),
        ({"extra_hosts": ["a:10.1.0.2", "b=10.1.0.3"]}, FIXED, False, False),
        ({"extra_hosts": {"a": "10.1.0.2", "db": "10.2.0.2"}}, FIXED, True, True),
        ({"extra_hosts": ["db:host-gateway"]}, FIXED, True, True),
    ],
)
def test_what_a_compose_file_shares(monkeypatch, proxy, network, is_shared, keeps_state):
    file = {"services": {"a": {"ports": ["81:80"]}, "proxy": proxy}, "networks": {"n": network}}
    monkeypatch.setattr(compose_config, "read", lambda *_: file)
    spec = spec_from({"compose": "compose.yml", "client": "cat", "nodes": "a"})
    assert bool(sharing.shared_by_options(spec, "docker")) is is_shared
    assert inherits_damage(cast(Plan, SimpleNamespace(spec=spec))) is keeps_state


@pytest.mark.parametrize("name", ["host", "/var/run/docker.sock", "shop"])
def test_runs_share_what_the_user_shares(name):
    spec = spec_from({"compose": "compose.yml", "client": "cat", "share": name})
    assert sharing.shared_by_options(spec, "docker") == f"{name} (--share)"
    assert inherits_damage(cast(Plan, SimpleNamespace(spec=spec)))


@pytest.mark.parametrize(("how", "is_shared"), [(">>db", True), ("<db", False), (">own/db", False)])
@pytest.mark.linux
def test_a_file_that_a_descendant_writes_is_found(tmp_path, monkeypatch, how, is_shared):
    monkeypatch.setattr(sharing, "WATCH_S", 0)
    (tmp_path / "own").mkdir()
    (tmp_path / "db").touch()
    command, pipe = f"sh -c 'exec 3{how}; echo; cat'; true", subprocess.PIPE
    with subprocess.Popen(command, shell=True, cwd=tmp_path, stdin=pipe, stdout=pipe) as shell:
        assert shell.stdout and shell.stdout.readline()
        found = sharing.written_outside(shell.pid, tmp_path / "own")
    assert found == (str(tmp_path / "db") if is_shared else "")
