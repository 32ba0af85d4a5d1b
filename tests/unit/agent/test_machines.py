"""Tests what the agent does with the home folder and the ports of a node."""

from __future__ import annotations

import socket
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from harness.agent import machines
from harness.agent.enclosures import Enclosure
from harness.agent.machines import remove_content


def test_removes_everything_except_what_is_kept(tmp_path: Path) -> None:
    outside = tmp_path / "outside"
    outside.mkdir()
    (outside / "precious").write_text("12345")
    home = tmp_path / "home"
    (home / "data" / "deep").mkdir(parents=True)
    (home / "data" / "log").write_text("1234567")
    (home / "data" / "deep" / "snap").write_text("123")
    (home / "log.txt").write_text("stays")
    (home / "trace.jsonl").write_text("stays")
    (home / "other").write_text("12")
    (home / "link").symlink_to(outside)
    link = (home / "link").lstat().st_size
    assert remove_content(home, ("log.txt", "trace.jsonl")) == 7 + 3 + 2 + link
    assert sorted(path.name for path in home.iterdir()) == ["log.txt", "trace.jsonl"]
    assert (outside / "precious").read_text() == "12345", "the target of a symbolic link must stay"
    assert remove_content(home) == 10
    assert not list(home.iterdir())


@pytest.mark.parametrize("protocol", [machines._SOCK_DIAG, 31], ids=["netlink", "proc"])
def test_only_listening_ports_are_found(protocol, monkeypatch):
    """The kernel has no netlink protocol 31, so the agent must read /proc."""
    monkeypatch.setattr(machines, "_SOCK_DIAG", protocol)
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(server.getsockname()) as client,
    ):
        ports = machines.listening_ports()
        assert server.getsockname()[1] in ports
        assert client.getsockname()[1] not in ports


def test_the_host_is_searched_only_if_the_processes_of_a_container_change(monkeypatch):
    members, searches = [], []

    def all_pids(proc="/proc"):
        searches.extend([proc] if proc == "/proc" else [])
        return [member.pid for member in members]

    def start():
        members.append(stack.enter_context(subprocess.Popen(["cat"], stdin=subprocess.PIPE)))

    def searches_after_two_looks():
        for _ in range(2):
            found = machines.node_processes(node)
            assert {process.pid for process in found} == {member.pid for member in members}
        return len(searches)

    monkeypatch.setattr(machines, "_all_pids", all_pids)
    with ExitStack() as stack:
        netns = stack.enter_context(Path("/proc/self/ns/net").open("rb")).fileno()
        enclosure = Enclosure(Path("/proc/self/ns/pid").stat().st_ino, frozenset())
        start()
        node = machines.Machine("n1", "", netns, Path(), members[0].pid, enclosure=enclosure)
        assert searches_after_two_looks() == 1
        start()
        assert searches_after_two_looks() == 2
        members.pop().communicate()
        start()  # The number of processes is the same as before.
        assert searches_after_two_looks() == 3
