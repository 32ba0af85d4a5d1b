"""Runs the agent's limits on real processes, in a kernel with cgroup v2 that has just started.

The hierarchy is that of a host with systemd and Docker. The program prints "passed" at the end.
"""

from __future__ import annotations

import os
import subprocess
import sys
import time
from pathlib import Path

from harness.agent import linux
from harness.agent.machines import Machine
from harness.agent.servers import cgroups, limits

TOP = Path("/mnt/cgroup")
NEW_CGROUP_NAMESPACE, READ_ONLY_AGAIN = 0x02000000, 0x1021
SERVER = """
import signal
signal.signal(signal.SIGUSR1, lambda *_: b"x" * (64 << 20))
print(flush=True)
while True: pass
"""


def until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def start_server(group, **kind):
    netns = linux.new_netns()
    with linux.in_netns(netns):
        server = subprocess.Popen(
            [sys.executable, "-I", "-S", "-c", SERVER], stdout=subprocess.PIPE
        )
    cgroups.move(server.pid, TOP / group)
    assert server.stdout and server.stdout.readline()
    return server, Machine("n1", "10.0.0.1", netns, Path("/"), **kind)


def group_of(server):
    return Path(f"/proc/{server.pid}/cgroup").read_text().strip().removeprefix("0::/")


def in_child(act):
    if (child := os.fork()) == 0:
        act()
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0


def as_in_a_container():
    """Makes the hierarchy read-only for this process, as Docker does."""
    linux.unshare(linux.CLONE_NEWNS)
    linux.mount("none", str(TOP), "none", READ_ONLY_AGAIN)


def a_container_keeps_its_group_and_its_limits():
    own = TOP / "docker/server"
    (own / "cpu.max").write_text("40000 50000")
    server, machine = start_server("docker/server", external=True)

    def settings():
        children = [it.name for it in own.iterdir() if it.is_dir()]
        return (own / "cpu.max").read_text(), (own / "memory.max").read_text(), children

    before = settings()

    def agent():
        as_in_a_container()
        assert limits.why_no_cgroups() is None
        made = limits.Limits("run")
        for _ in range(2):
            made.limit(machine, 0.03, 32 << 20, files=False)
            assert settings()[0] == "3000 100000\n" and settings()[1] != "max\n"
            until(lambda: made.hits("n1")["throttled"] > 1)
            assert group_of(server) == "docker/server", "otherwise docker pause would miss it"
        made.limit(machine, 0.9, None, files=False)
        assert settings()[0] == before[0], "a lower limit of the container stays"
        assert made.hits("n1")["refused"] == 0
        made.remove_all()

    in_child(agent)
    assert settings() == before
    assert "nsdelegate" in Path("/proc/self/mountinfo").read_text(), "the host's mount is unchanged"

    # The agent ends without its cleanup.
    in_child(lambda: limits.Limits("run").limit(machine, 0.03, 32 << 20, files=False))
    assert settings()[:2] != before[:2]
    for left in own.glob("quorum-*"):
        cgroups.remove_group(left)
    assert settings() == before

    made = limits.Limits("run")
    made.limit(machine, None, 256 << 10, files=False)
    server.send_signal(10)
    until(lambda: made.hits("n1")["refused"])
    made.remove_all()
    server.kill()
    assert settings() == before


def a_server_without_a_container_returns_to_its_group():
    server, machine = start_server("user/session")
    made = limits.Limits("run")
    made.limit(machine, 0.03, 32 << 20, files=False)
    assert group_of(server) == "user/quorum-run-n1"
    assert (TOP / group_of(server) / "memory.max").read_text() == f"{32 << 20}\n"
    until(lambda: made.hits("n1")["throttled"] > 1)
    made.remove_all()
    assert group_of(server) == "user/session" and not list(TOP.rglob("quorum-*"))
    server.kill()


def an_agent_that_sees_only_its_own_group_reports_this():
    def agent():
        as_in_a_container()
        linux.unshare(NEW_CGROUP_NAMESPACE)
        assert "no cgroup for" in (limits.why_no_cgroups() or "")

    in_child(agent)


if __name__ == "__main__":
    linux.mount("proc", "/proc", "proc", 0)
    linux.mount("tmpfs", "/mnt", "tmpfs", 0)
    os.environ["TMPDIR"] = "/mnt"
    TOP.mkdir()
    linux.mount("cgroup2", str(TOP), "cgroup2", 0, "nsdelegate")
    for name in ("docker/agent", "docker/server", "user/session"):
        (TOP / name).mkdir(parents=True)
    for name in ("", "docker", "user"):
        (TOP / name / "cgroup.subtree_control").write_text("+cpu +memory")
    cgroups.move(os.getpid(), TOP / "docker/agent")
    a_container_keeps_its_group_and_its_limits()
    a_server_without_a_container_returns_to_its_group()
    an_agent_that_sees_only_its_own_group_reports_this()
    print("passed", flush=True)
