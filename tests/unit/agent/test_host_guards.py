"""Tests that the agent leaves the host alone. Signals and namespaces are only recorded."""

import errno
import os
import signal
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from harness.agent import enclosures, linux, machines
from harness.agent.enclosures import Enclosure, open_container
from harness.agent.machines import Machine, Process
from harness.agent.network import old_sockets
from harness.agent.server import Agent
from harness.agent.servers import processes
from harness.agent.tools import Refused

OURS, OTHER = "a" * 64, "b" * 64


@pytest.fixture(autouse=True)
def sent(monkeypatch):
    """Replaces both ways to send a signal."""
    recorder = Mock()
    monkeypatch.setattr(os, "kill", recorder.kill)
    monkeypatch.setattr(linux, "pidfd_send_signal", recorder.pidfd)
    return recorder


@pytest.fixture
def child():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as cat:
        yield Process(cat.pid, "S", machines.start_time(cat.pid) or 0)


@pytest.fixture
def netns():
    with Path("/proc/thread-self/ns/net").open("rb") as file:
        yield file.fileno()


@pytest.mark.parametrize("way", ["pidfd", "kill"])
def test_a_reused_id_gets_no_signal(child, sent, monkeypatch, way):
    def pidfd_open(_):
        if way == "kill":
            raise OSError(errno.ENOSYS, "an old kernel")
        return os.open(os.devnull, os.O_RDONLY)

    monkeypatch.setattr(linux, "pidfd_open", pidfd_open)
    processes.send([replace(child, started=child.started - 1)], signal.SIGKILL)
    assert not sent.mock_calls
    processes.send([child], signal.SIGKILL)
    assert [call[0] for call in sent.mock_calls] == [way]


def test_a_process_of_the_host_cannot_become_a_node(child, sent):
    agent = Agent()
    with pytest.raises(Refused, match="host's network"):
        agent._do_register("n1", child.pid, "127.0.0.1", "/nowhere")
    with pytest.raises(Refused, match="host's network"):
        agent._do_borrow("n1", child.pid, "127.0.0.1", [])
    agent._clean_up()
    assert not sent.mock_calls


@pytest.mark.parametrize(
    ("pid_namespace", "ids", "refusal"),
    [
        (2, {OURS}, None),
        (2, set(), None),
        (1, {OURS}, None),
        (1, set(), "in no container"),
        (2, {OTHER}, "no longer belongs"),
    ],
)
def test_a_node_needs_its_own_container(child, netns, monkeypatch, pid_namespace, ids, refusal):
    own = f"/proc/{child.pid}"
    of_child = {"pid": pid_namespace, "net": os.fstat(netns).st_ino}
    monkeypatch.setattr(
        enclosures, "_namespace", lambda at, kind: of_child[kind] if at == own else 1
    )
    monkeypatch.setattr(enclosures, "container_ids", lambda at: frozenset(ids if at == own else ()))
    with pytest.raises(Refused, match=refusal) if refusal else nullcontext():
        os.close(open_container(child.pid, OURS)[0])


def test_a_visitor_of_the_network_is_not_the_server(child, netns, sent, monkeypatch):
    node = Machine("n1", "", netns, Path(), child.pid, enclosure=Enclosure(-1, frozenset({OURS})))
    agent = Agent()
    agent._machines["n1"] = node
    agent._clean_up()
    assert not sent.mock_calls
    own = f"/proc/{child.pid}"
    monkeypatch.setattr(enclosures, "container_ids", lambda at: {OURS} if at == own else set())
    assert [process.pid for process in machines.node_processes(node)] == [child.pid]
    agent._clean_up()
    assert len(sent.mock_calls) == 1


@pytest.mark.parametrize(("release", "destroyed"), [("6.1.0-9", 1), ("6.10.14", 1), ("6.11.0", 2)])
def test_an_old_kernel_loses_only_waiting_sockets(monkeypatch, release, destroyed):
    unacknowledged, waiting = bytes([2, 4, 1]).ljust(72), bytes([2, 6, 3]).ljust(72)
    found, netlink = [(socket.AF_INET, body) for body in (unacknowledged, waiting)], Mock()
    monkeypatch.setattr(os, "uname", lambda: SimpleNamespace(release=release))
    monkeypatch.setattr(linux, "in_netns", nullcontext)
    monkeypatch.setattr(old_sockets, "Netlink", lambda _: netlink)
    monkeypatch.setattr(old_sockets, "dump_sockets", lambda *_: found)
    monkeypatch.setattr(old_sockets, "_request", lambda *_: b".")
    old_sockets.remove(Machine("n1", "", -1, Path()))
    netlink.socket.send.assert_called_once_with(b"." * destroyed)


def test_a_network_that_is_not_new_is_an_error(monkeypatch):
    monkeypatch.setattr(linux, "unshare", Mock())
    monkeypatch.setattr(linux, "setns", Mock())
    with pytest.raises(OSError, match="still the same"), linux.in_temporary_netns():
        pytest.fail("the block would change the host's network")


def test_a_thread_gets_a_new_network_too(netns):
    with ThreadPoolExecutor(1) as thread:
        try:
            new = thread.submit(linux.new_netns).result()
        except PermissionError:
            pytest.skip("needs root")
    assert not os.path.sameopenfile(new, netns)
    os.close(new)
