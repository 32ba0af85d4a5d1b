"""Servers reach each other by the names of their nodes."""

from __future__ import annotations

import asyncio
import secrets
from pathlib import Path

import pytest

from harness.agent.network.host_names import with_files_first, with_nodes
from harness.core.cluster import Provision
from harness.core.plan import RunSpec
from harness.runs.plan.system import System
from tests.cli.commands import need

NODES = ("n1", "n2", "my-db")


def test_a_node_hides_a_host_with_its_name() -> None:
    hosts = "127.0.0.1 localhost DB # mine\n127.0.1.1 n1\n10.1.1.1 other\n"
    nodes = {"n1": "10.0.0.1", "db": "10.0.0.2", "localhost": "10.0.0.3"}
    assert with_nodes(hosts, nodes).splitlines() == [
        *("10.0.0.1 n1", "10.0.0.2 db"),
        *("127.0.0.1 localhost", "10.1.1.1 other"),
    ]


def test_the_file_answers_before_a_service_of_the_host() -> None:
    assert with_files_first(usual := "passwd: sss\nhosts:  files dns\n") == usual
    assert with_files_first("hosts: resolve files").split()[:3] == ["hosts:", "files", "resolve"]


@pytest.mark.parametrize(
    "runtime",
    [
        pytest.param("netns", marks=pytest.mark.netns),
        pytest.param("docker", marks=[pytest.mark.docker, pytest.mark.soak]),
    ],
)
def test_a_server_resolves_all_nodes(runtime, tmp_path) -> None:
    need(runtime)
    server = "sh -c 'getent hosts \"$@\"; echo ended' sh {nodes...:{node}}"
    system = System(RunSpec(server=server, client="cat", runtime=runtime))
    (tmp_path / "n2").mkdir()
    (tmp_path / "n2/log.txt").touch()
    own_hosts = Path("/etc/hosts").read_bytes()

    async def resolved() -> tuple[dict[str, str], dict[str, str]]:
        request = Provision(secrets.token_hex(4), NODES, tmp_path, target=system.target)
        async with system.runtime.provision(request) as cluster, asyncio.timeout(60):
            await cluster.processes.launch("n2", system.target.server(cluster.place("n2")))
            while "ended" not in (log := (tmp_path / "n2/log.txt").read_text()):  # noqa: ASYNC110
                await asyncio.sleep(0.01)
            assert Path("/etc/hosts").read_bytes() == own_hosts
            rows = map(str.split, log.splitlines()[:-1])
            return {row[1]: row[0] for row in rows}, dict(cluster.addresses)

    found, addresses = asyncio.run(resolved())
    assert found == addresses
