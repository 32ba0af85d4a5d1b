"""Hosts with less usual settings of SSH, sudo, systemd, the firewall and the server."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from harness.core.cluster import Limit, Provision, ServerSpec
from harness.core.errors import EnvironmentFailure
from harness.core.plan import RunSpec
from harness.runtime.remote.ssh import SshRuntime
from tests.remote import hosts
from tests.remote.conftest import Lab

pytestmark = [pytest.mark.remote, pytest.mark.soak]

IDLE = "[Service]\nExecStart=/usr/bin/sleep infinity\nStandardInput=file:/dev/full"
LINK = ("n2", "n1")


@pytest.fixture
def lab(ssh_lab: Lab) -> Iterator[Lab]:
    with hosts.units(ssh_lab, {"idle": IDLE}):
        yield ssh_lab
        assert not hosts.damage(ssh_lab, "sleep")


@contextmanager
def changed(lab: Lab, change: str, undo: str) -> Iterator[None]:
    lab.run("n1", change)
    try:
        yield
    finally:
        lab.run("n1", undo)


def runtime_of(*machines: str, ssh: str = "ssh") -> SshRuntime:
    runtime = SshRuntime()
    runtime.use(RunSpec(hosts=machines, unit="idle", ssh=ssh))
    return runtime


def with_cluster(test: Callable[[Any], Awaitable[None]], folder: Path, **more: Any) -> None:
    async def run() -> None:
        async with runtime_of(*LINK).provision(Provision("test", LINK, folder, **more)) as cluster:
            await test(cluster)

    asyncio.run(run())


@pytest.mark.usefixtures("lab")
def test_a_remote_command_in_the_configuration_is_ignored(tmp_path: Path) -> None:
    (tmp_path / "config").write_text("RemoteCommand tmux\nInclude /etc/ssh/ssh_config\n")
    assert runtime_of("n1", ssh=f"ssh -F {tmp_path}/config").lacks("kill") is None


def test_the_refusal_of_sudo_is_quoted(lab: Lab) -> None:
    with changed(lab, "echo Defaults requiretty >>/etc/sudoers", "sed -i '$d' /etc/sudoers"):
        runtime = runtime_of("sudoer@n1")
        for capability in ("partition", "kill", "pause"):
            assert "you must have a tty" in str(runtime.lacks(capability))


def test_a_server_with_a_watchdog_is_left_alone(lab: Lab, tmp_path: Path) -> None:
    """/dev/full stands in for the device, because a real one would reset the host."""
    disguise = """mount -t tmpfs none /sys/dev/char && mkdir /sys/dev/char/1:7 &&
        ln -s /sys/class/watchdog /sys/dev/char/1:7/subsystem"""

    async def test(cluster: Any) -> None:
        servers = cluster.processes
        with changed(lab, disguise, "umount /sys/dev/char"):
            for fault in (servers.kill, servers.stop, servers.pause):
                with pytest.raises(EnvironmentFailure, match="could reset the machine"):
                    await fault("n1")
            with pytest.raises(EnvironmentFailure, match="could reset the machine"):
                await cluster.resources.limit("n1", Limit(cpu=0.1))
        assert (await servers.state("n1")).state == "running"

    with_cluster(test, tmp_path)
    with changed(lab, disguise, "umount /sys/dev/char"):
        runtime = runtime_of("n1")
        assert all("watchdog" in str(runtime.lacks(it)) for it in ("kill", "pause", "resources"))
        assert runtime.lacks("partition") is None


def test_a_connection_does_not_start_a_killed_unit(lab: Lab, tmp_path: Path) -> None:
    unit = "/run/systemd/system/idle.socket"
    add = f"""printf '[Socket]\\nListenStream=7000' >{unit}; systemctl daemon-reload
        systemctl stop idle; systemctl start idle.socket idle"""

    async def test(cluster: Any) -> None:
        await cluster.processes.kill("n1")
        with pytest.raises(ConnectionRefusedError):
            await cluster.dial("n1", 7000, 30)
        assert (await cluster.processes.state("n1")).state == "gone"
        await cluster.processes.launch("n1", ServerSpec(()))
        (await cluster.dial("n1", 7000, 30))[1].close()
        await cluster.processes.kill("n1")  # The agent undoes this at its end.

    with changed(lab, add, f"systemctl stop idle.socket; rm {unit}"):
        with_cluster(test, tmp_path)
        assert lab.run("n1", "systemctl is-active idle idle.socket").split() == ["active"] * 2


@pytest.mark.parametrize("firewall", ["nft", "iptables"])
def test_a_reload_of_the_firewall_spoils_one_cut(lab: Lab, tmp_path: Path, firewall: str) -> None:
    async def test(cluster: Any) -> None:
        network, drops = cluster.network, {"n1": frozenset({"n2"})}
        await network.cut("P1", drops)
        await asyncio.to_thread(lab.run, "n1", "nft flush ruleset")
        with pytest.raises(EnvironmentFailure, match="another program has removed"):
            await network.dropped()
        await asyncio.to_thread(lab.run, "n1", "nft flush ruleset")
        await network.cut("P1", {})
        assert await network.probe([LINK], 30) == {LINK: True}
        before = await network.dropped()
        await network.cut("P2", drops)
        assert await network.probe([LINK]) == {LINK: False}
        assert (await network.dropped())[LINK] > before[LINK]

    with_cluster(test, tmp_path, firewall=firewall)
