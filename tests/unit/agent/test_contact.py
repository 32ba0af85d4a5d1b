"""Tests which sockets show that a server may have got a request."""

import socket
import subprocess
import sys
from pathlib import Path

import pytest

from harness.agent import linux
from harness.agent.disk.contact import Contact

_SOCKETS = """
import fcntl, socket, struct, sys
def show():
    print(flush=True)
    sys.stdin.readline()
fcntl.ioctl(socket.socket(), 0x8914, struct.pack("16sH14x", b"lo", 1))
pair, listener = socket.socketpair(), socket.create_server(("127.0.0.1", 0))
show()
with socket.socket(type=socket.SOCK_DGRAM) as datagrams:
    datagrams.bind(("127.0.0.1", 0))
    show()
with socket.socket(socket.AF_UNIX) as local:
    local.bind("\\0server")
    show()
show()
connection = socket.create_connection(listener.getsockname())
show()
"""


def socket_of_the_harness(pid):
    with Path(f"/proc/{pid}/ns/net").open() as network, linux.in_netns(network.fileno()):
        probe = socket.socket(type=socket.SOCK_DGRAM)
    probe.bind(("127.0.0.1", 0))
    return probe


@pytest.mark.netns
def test_each_socket_of_a_server_counts_except_a_port_that_only_listens():
    command = ["unshare", "--net", sys.executable, "-S", "-c", _SOCKETS]
    contact, answers = Contact(), []
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as one:
        while one.stdout.readline():
            with socket_of_the_harness(one.pid):
                answers.append(contact.is_possible(one.pid))
            one.stdin.write(b"\n")
    assert answers == [False, True, True, False, True]


def test_mapped_pages_count_because_they_have_no_thread():
    assert Contact().is_possible(0)
