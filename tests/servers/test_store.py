"""Tests the example store in network namespaces.

The tests use the command line, a client class, and faults that are injected step by step.
"""

from __future__ import annotations

import asyncio
from pathlib import Path
from urllib.request import urlopen

import pytest

import harness
from harness.nemesis.faults import until
from harness.runs.plan import plugins
from harness.store import load_run
from tests.cli.commands import harness as command
from tests.cli.commands import harness_process, need
from tests.programs import line_server
from tests.programs.example_store import SERVER, STORE

pytestmark = pytest.mark.netns

SETS = "--client", f"{line_server.__file__}:Client", "--workload", "set"


def test_a_command_line(tmp_path: Path) -> None:
    need("netns")
    done = harness_process(
        "first_fault_until_violation",
        *("run", "--server", SERVER, "--client", str(STORE / "client.py"), "--nodes", "3"),
        *("--nemesis", "partition:leader", "--runtime", "netns", "--seed", "1"),
        *("--time-limit", "4"),
        cwd=tmp_path,
        module="tests.support.load",
    )
    assert done.returncode == 1, done.stdout + done.stderr
    assert "store · register · partition:leader · netns · 3 nodes" in done.stdout
    record = load_run(tmp_path / "runs/latest")
    (fault,) = record.faults
    assert record.noticed and record.noticed.stopped
    assert fault.began_ns is not None
    assert fault.undone, "although the violation has stopped the load"


def test_a_server_that_does_not_start(tmp_path: Path) -> None:
    need("netns")
    (tmp_path / "bad.py").write_text("print('reading')\nraise SystemExit('no ledger here')\n")
    done = command(
        *("run", "--server", "python3 bad.py", *SETS),
        *("--nodes", "1", "--nemesis", "none", "--runtime", "netns"),
        cwd=tmp_path,
    )
    assert done.returncode == 5
    assert "the log of n1 ends with\n    reading\n    no ledger here\n" in done.stdout


def test_each_node_has_its_own_temporary_files(tmp_path: Path) -> None:
    need("netns")
    script = f'mkdir "${{TMPDIR:?}}/lock" && echo "$TMPDIR" >>{tmp_path}/folders && exec "$@"'
    (tmp_path / "start.sh").write_text(script)
    done = command(
        *("run", "--server", f"sh start.sh python3 {line_server.__file__} none", *SETS),
        *("--nodes", "2", "--nemesis", "none", "--runtime", "netns", "--time-limit", "0.2"),
        cwd=tmp_path,
    )
    folders = set((tmp_path / "folders").read_text().split())
    assert len(folders) == 2, done.stdout
    assert not any(Path(it).exists() for it in folders)


def test_a_server_at_any_address_of_ipv6() -> None:
    """A server that listens on all IPv6 addresses (``::``) must be reachable over IPv4 as well.

    Servers in Go and Java usually listen on ``::``.
    """
    need("netns")
    closed = []

    class Lister:
        def __init__(self, node: harness.Node) -> None:
            self.url = f"http://{node.address(8000)}/"

        def read(self, key: str) -> int:
            with urlopen(self.url, timeout=4) as answer:
                return int(answer.status)

        def write(self, key: str, value: int) -> None: ...

        def close(self) -> None:
            closed.append(self)

    async def story() -> None:
        server = "python3 -m http.server --bind :: 8000"
        async with harness.cluster(
            server=server, client=Lister, nodes=1, runtime="netns"
        ) as cluster:
            assert await cluster.client("n1").read("k") == 200
            closed.clear()
        assert len(closed) == 1

    asyncio.run(story())


def test_faults_step_by_step() -> None:
    need("netns")
    client = plugins.client(str(STORE / "client.py"))

    async def story() -> None:
        async with harness.cluster(
            server=SERVER, client=client, nodes=3, runtime="netns"
        ) as cluster:
            first, second = cluster.client("n1"), cluster.client("n2")
            await first.write("k", 1)

            async def agrees() -> bool:
                return await cluster.retry(second.read, "k") == 1 and await cluster.leader() == "n1"

            assert await until(agrees, 60)
            await cluster.partition(["n1"], ["n2", "n3"])

            async def leads() -> bool:
                return bool(await second.leader() == f"{cluster.address('n2')}:8000")

            assert await until(leads, 60)
            await first.write("k", 2)
            assert await second.read("k") != 2, "acknowledged, and on one node alone"
            await cluster.heal()
            await cluster.kill("n3")

            async def refuses() -> bool:
                with pytest.raises(OSError) as raised:
                    await cluster.client("n3").read("k")
                return "refused" in str(raised.value)

            # A connection is reset instead while the killed server's port is still open.
            assert await until(refuses, 10)

    asyncio.run(story())
