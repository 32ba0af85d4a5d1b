"""The sockets that a node keeps, and the signs of a wrong set-up that the agent sees."""

import asyncio
import secrets
from contextlib import asynccontextmanager

import pytest

from harness.core.cluster import Provision, ServerSpec
from harness.core.cluster.localhost import Localhost
from harness.core.cluster.set_up_signs import SetUpSigns
from harness.core.plan import RunSpec, node_names
from harness.runs.plan.system import System
from tests.cli.commands import need

pytestmark = pytest.mark.netns
RUNTIMES = ["netns", pytest.param("docker", marks=[pytest.mark.soak, pytest.mark.docker])]
LISTEN = "server = socket(); server.bind(('', 7000)); server.listen()"


@asynccontextmanager
async def nodes(folder, count, runtime="netns", **options):
    need(runtime)
    system = System(RunSpec(server="sh", client="cat", runtime=runtime))
    if reason := system.runtime.lacks("disk" if options.get("disks") else "partition"):
        pytest.skip(reason)
    request = Provision(
        secrets.token_hex(4), node_names(count), folder, target=system.target, **options
    )
    async with system.runtime.provision(request) as cluster, asyncio.timeout(60):
        yield cluster


async def succeeds(cluster, node, line):
    """Starts a server that executes a line and then waits."""
    (log := cluster.home(node) / "log.txt").write_text("")
    code = f"import os, signal; from socket import *; {line}; print('done'); signal.pause()"
    await cluster.processes.launch(node, ServerSpec((cluster.place(node).python, "-Suc", code)))
    while not (text := log.read_text()):  # noqa: ASYNC110
        await asyncio.sleep(0.01)
    return text.startswith("done")


@pytest.mark.parametrize("runtime", RUNTIMES)
def test_old_connections_survive_a_kill_but_no_power_loss(tmp_path, runtime):
    serve = f"{LISTEN}; client = create_connection(('127.0.0.1', 7000)); server.accept()[0].close()"
    if runtime == "netns":
        serve += "; socket(AF_UNIX).bind(os.environ['TMPDIR'] + '/admin')"
    keeps = "assert int(open('/proc/sys/net/ipv4/tcp_max_tw_buckets').read())"

    async def run():
        async with nodes(tmp_path, 1, runtime, disks=True) as cluster:
            assert await succeeds(cluster, "n1", serve)
            await cluster.processes.power_off("n1")
            assert await succeeds(cluster, "n1", serve)
            await cluster.processes.kill("n1")
            assert not await succeeds(cluster, "n1", f"{keeps}; {LISTEN}")

    asyncio.run(run())


@pytest.mark.parametrize("runtime", RUNTIMES)
def test_only_data_of_the_servers_joins_nodes(tmp_path, runtime):
    async def run():
        async with nodes(tmp_path, 4, runtime) as cluster:
            first = cluster.addresses["n1"]
            lines = (
                LISTEN,
                f"create_connection(('{first}', 7000)).send(b'.')",
                f"socket(type=SOCK_DGRAM).sendto(b'.', ('{first}', 7000))",
                f"socket().connect_ex(('{first}', 7001))",
            )
            for node, line in zip(cluster.nodes, lines, strict=True):
                assert await succeeds(cluster, node, line)
            assert (await cluster.agent.request("round_trip", link=("n4", "n1"), timeout_s=9))["ns"]

    asyncio.run(run())
    assert SetUpSigns.read(tmp_path).groups == (("n1", "n2", "n3"), ("n4",))


def test_servers_that_talk_at_localhost_are_not_separate(tmp_path):
    async def run():
        ports = Localhost.parse(("7000", "7001"), node_names(2))
        async with nodes(tmp_path, 2, localhost=ports) as cluster:
            assert await succeeds(cluster, "n1", LISTEN)
            assert await succeeds(
                cluster, "n2", "create_connection(('127.0.0.1', 7000)).send(b'.')"
            )

    asyncio.run(run())
    assert SetUpSigns.read(tmp_path) == SetUpSigns()


def test_an_old_file_counts_only_if_the_server_reads_and_changes_it(tmp_path):
    for name, size in (("data", 100), ("log", 900), ("settings", 900)):
        (tmp_path / name).write_bytes(bytes(size))
    line = (
        f"os.chdir('{tmp_path}'); settings = open('settings'); settings.read(); "
        "files = open('data', 'ab+', 0), open('log', 'ab', 0), open('new', 'ab+', 0); "
        "[file.write(bytes(size)) for file, size in zip(files, (1, 1, 900))]"
    )

    async def run():
        async with nodes(tmp_path / "nodes", 1) as cluster:
            assert await succeeds(cluster, "n1", line)
            await cluster.processes.stop("n1", 5)

    asyncio.run(run())
    assert SetUpSigns.read(tmp_path / "nodes").old_files == (str(tmp_path / "data"),)
