"""Sends real packets to a network namespace whose links tc shapes.

The tests that need netem also run in another kernel (tests/systems/test_netem.py).
"""

from __future__ import annotations

import json
import os
import select
import signal
import socket
import sys
import time
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from subprocess import PIPE, Popen

import pytest

from harness.agent import linux, tools
from harness.agent.machines import CLIENTS, Behaviour, Machine
from harness.agent.network import nfqueue, rules
from harness.agent.network.links import Links
from harness.agent.network.tc import devices
from harness.agent.network.tc.shaper import TcShaper, why_no_netem
from harness.agent.tools import Command, Refused, ToolFailed
from harness.core.units import MILLISECOND, SECOND
from harness.runtime.transport import HARNESS, agent_command
from tests.conftest import unavailable
from tests.support.packages import need_file

pytestmark = pytest.mark.netns

IPV4, IPV6 = "10.77.0.2", "fd77::2"
SENDERS = {"n1": ["10.77.0.1", "fd77::1"]}
LINK, LOSE_ALL, LIMIT_S = ("n1", "n2"), Behaviour(loss=1.0), 60


class Pair:
    """Two network namespaces. The first sends to the second, which is the node n2."""

    def __init__(self, stack):
        self._stack = stack
        self.sender, self.receiver = linux.new_netns(), linux.new_netns()
        peer = f"/proc/{os.getpid()}/fd/{self.sender}"
        self.run(f"ip link add eth0 type veth peer name eth0 netns {peer}")
        for host, netns in enumerate((self.sender, self.receiver), start=1):
            stack.callback(os.close, netns)
            commands = (
                f"address add 10.77.0.{host}/24 dev eth0\n"
                f"address add fd77::{host}/64 dev eth0 nodad\nlink set eth0 up\n"
            )
            tools.run(Command(("ip", "-batch", "-"), commands, netns))
        self.machine = Machine("n2", IPV4, self.receiver, Path(os.devnull))
        self.connect(9)  # Until the neighbour is known, only a few packets can wait.

    def run(self, script):
        return tools.run(Command(("sh", "-ec", script), netns=self.receiver))

    def settings(self):
        return self.run("ip -br link | cut -c-15; tc qdisc; tc filter show dev eth0 ingress")

    def shaper(self, links, senders=SENDERS, **guard):
        shaper = TcShaper([self.machine], senders, rules.Guard(**guard))
        shaper.shape(links)
        return shaper

    def _sockets(self, kind, address, port):
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        for netns in (self.sender, self.receiver):
            with linux.in_netns(netns):
                made = self._stack.enter_context(socket.socket(family, kind))
            made.settimeout(LIMIT_S)
            if netns == self.receiver:
                made.bind((address, port))
            yield made

    def send(self, port, number=1, address=IPV4, from_port=0, size=1):
        """Sends numbered datagrams, and returns the socket at which they arrive."""
        sender, receiver = self._sockets(socket.SOCK_DGRAM, address, port)
        sender.bind(("", from_port))
        for index in range(number):
            sender.sendto(bytes([index]) * size, (address, port))
        return receiver

    def connect(self, port):
        client, server = self._sockets(socket.SOCK_STREAM, IPV4, port)
        server.listen()
        client.connect((IPV4, port))


@pytest.fixture
def pair():
    if os.geteuid() != 0:
        unavailable("this test needs root")
    need_file("tc", "iproute2")
    with ExitStack() as stack:
        yield Pair(stack)


@pytest.fixture
def netem(pair):
    if reason := why_no_netem():
        pytest.skip(reason)


def counted(shaper, source, number, name="seen"):
    """The counts of a link, as soon as one of them has reached a number."""
    deadline = time.monotonic() + LIMIT_S
    while (counts := shaper.counts().get((source, "n2"), Counter()))[name] < number:
        assert time.monotonic() < deadline, counts
    return counts


def received(receiver, number):
    """This number of datagrams, after which none may wait."""
    found = [receiver.recv(1)[0] for _ in range(number)]
    assert not select.select([receiver], [], [], 0)[0]
    return found


@pytest.mark.parametrize("address", [IPV4, IPV6])
def test_ports_and_ranges_are_hit_at_both_ends(pair, address):
    part = "n1:2379+7000-7005"
    shaper = pair.shaper({(part, "n2"): Behaviour(cuts=True)})
    cut = [pair.send(port, address=address) for port in (2379, 7000, 7005)]
    cut.append(pair.send(80, address=address, from_port=7003))
    for port in (2378, 2380, 6999, 7006):
        received(pair.send(port, address=address), 1)
    assert counted(shaper, part, 4) == {"seen": 4, "dropped": 4}
    assert not select.select(cut, [], [], 0)[0]


def test_each_of_several_faults_counts_its_own_losses(pair):
    sources = ("n1:7000", "n1:7000-7001", "n1")
    shaper = pair.shaper({(source, "n2"): Behaviour(loss=0.3) for source in sources})
    receiver, left = pair.send(7000, 200), 200
    for source in sources:
        counts = counted(shaper, source, left)
        assert counts["seen"] == left and 0 < counts["lost"] < 0.7 * left
        left -= counts["lost"]
    received(receiver, left)


def test_each_counted_duplicate_arrives(pair):
    shaper = pair.shaper({LINK: Behaviour(duplicate=1.0)})
    assert sorted(received(pair.send(7000, 20), 40)) == sorted([*range(20)] * 2)
    shaper.shape({})
    received(pair.send(7001, 20), 20)
    assert shaper.counts() == {LINK: {"seen": 20, "duplicated": 20}}


def test_all_lanes_of_a_link_share_its_rate(pair):
    port = Behaviour(bytes_per_s=10**6)
    pair.shaper({LINK: Behaviour(bytes_per_s=200_000), ("n1:7000", "n2"): port})
    began = time.monotonic()
    for receiver in [pair.send(port, 25, size=1000) for port in (7000, 7001)]:
        received(receiver, 25)
    assert time.monotonic() - began >= 40_000 / 200_000


def test_spared_ports_and_other_senders_pass(pair):
    shaper = pair.shaper({LINK: LOSE_ALL}, spared=(22,))
    pair.connect(22)
    lost = pair.send(22, address=IPV6)
    assert counted(shaper, "n1", 1)["lost"] == 1
    received(lost, 0)
    shaper.move({"n1": ["10.77.0.3"]})
    received(pair.send(7000), 1)


@pytest.mark.parametrize("hooks", [None, "ingress", "clsact"])
def test_the_users_rules_stay_and_a_killed_agents_rules_are_removed(pair, hooks):
    pair.run("tc qdisc add dev eth0 root handle 7: tbf rate 1gbit burst 1mb limit 1mb")
    if hooks:
        pair.run(f"tc qdisc add dev eth0 {hooks}")
        pair.run("tc filter add dev eth0 ingress protocol ip u32 match ip dport 80 0xffff")
    before = pair.settings()
    shaper = pair.shaper({LINK: Behaviour(loss=0.5, duplicate=0.5)}, lease=True)
    assert {*before.splitlines()} < {*pair.settings().splitlines()}
    shaper.shape({LINK: LOSE_ALL})
    assert devices.remove_all(pair.receiver, dry_run=True) and devices.remove_all(pair.receiver)
    assert pair.settings() == before and not devices.remove_all(pair.receiver)
    received(pair.send(7000), 1)


def test_the_kernel_ends_a_fault_whose_lease_is_over(pair, monkeypatch):
    def lease(seconds):
        monkeypatch.setattr(rules, "LEASE_S", seconds)
        monkeypatch.setattr(rules, "SURE_LEASE_S", seconds)

    lease(600)
    shaper = pair.shaper({LINK: LOSE_ALL}, lease=True)
    pair.send(7000)
    assert counted(shaper, "n1", 1)["lost"] == 1
    lease(0)
    shaper.renew()
    received(pair.send(7001), 1)
    lease(600)
    shaper.renew()
    with pytest.raises(ToolFailed, match="expired"):
        shaper.counts()


@pytest.mark.soak
@pytest.mark.parametrize("victim", ["harness", "agent", "agent and guardian"])
def test_a_fault_on_a_users_machine_ends_after_a_death(pair, victim):
    own_journal = ("unshare", "--mount", "sh", "-c", 'mount -t tmpfs tmpfs /run; exec "$@"', "sh")
    command = [*own_journal, *agent_command(sys.executable, HARNESS, "guest")]
    before = pair.settings()
    with linux.in_netns(pair.receiver):
        guardian = Popen(command, stdin=PIPE, stdout=PIPE, text=True)

    def ask(op, **fields):
        print(json.dumps({"id": 1, "op": op, **fields}), file=guardian.stdin, flush=True)
        answer = json.loads(guardian.stdout.readline())
        assert "ok" in answer, answer
        return answer["ok"]

    with guardian:
        ask("adopt", node="n2", service={"kind": "none"}, roles=["links"])
        ask("peers", nodes={"n1": [SENDERS["n1"], 7411]}, spared=[22])
        ask("firewall", how="auto", shaper="tc")
        ask("shape", links=[[*LINK, {"loss": 1.0}]])
        for port in range(7000, 7002 + rules.LEASE_S):  # The agent renews the lease.
            assert not select.select([pair.send(port)], [], [], 1)[0]
            assert ask("shaped")["links"]
        agent = int(pair.run(f"pgrep --parent {guardian.pid}"))
        if "guardian" in victim:
            guardian.send_signal(signal.SIGSTOP)
        if "agent" in victim:
            os.kill(agent, signal.SIGKILL)
        if "guardian" in victim:
            guardian.kill()
    pair.connect(80)
    assert devices.remove_all(pair.receiver) == ("guardian" in victim)
    assert pair.settings() == before


@pytest.mark.parametrize("removal", ["tc qdisc del dev eth0 clsact", "ip link del quorum-shape"])
def test_a_fault_that_another_program_has_removed_proves_nothing(pair, removal):
    shaper = pair.shaper({LINK: LOSE_ALL})
    pair.run(removal)
    with pytest.raises(ToolFailed, match="another program has removed"):
        shaper.counts()
    shaper.shape({})
    received(pair.send(7000), 1)
    shaper.shape({LINK: LOSE_ALL})
    pair.send(7001)
    assert counted(shaper, "n1", 1)["lost"] == 1


def test_the_queues_of_ended_faults_do_not_pile_up(pair):
    shaper, sizes = pair.shaper({}), []
    for rate in range(1000, 1004):
        shaper.shape({LINK: Behaviour(bytes_per_s=rate)})
        sizes.append(pair.run("tc class show dev quorum-shape").count("class htb"))
    assert sizes[1] == sizes[-1]


def test_tc_is_chosen_only_without_nfqueue(pair, monkeypatch):
    def no_queue(*_senders):
        raise OSError("no NFQUEUE")

    monkeypatch.setattr(nfqueue, "Queue", no_queue)
    links = Links([pair.machine], "auto", SENDERS, rules.UNGUARDED, "auto")
    assert links.prepare_shaper() == "tc in each node (NFQUEUE does not work here)"
    with pytest.raises(Refused, match="needs NFQUEUE"):
        links.shape({LINK: Behaviour(gated=True)})
    with pytest.raises(OSError, match="no NFQUEUE"):
        Links([pair.machine], "auto", SENDERS, rules.UNGUARDED, "nfqueue").prepare_shaper()


def test_packets_keep_their_delay_after_the_fault(pair, netem):
    shaper = pair.shaper({LINK: Behaviour(500 * MILLISECOND, bytes_per_s=100_000)})
    began, receiver = time.monotonic(), pair.send(7000, 20)
    counted(shaper, "n1", 20, "delayed")
    for links in ({}, {LINK: LOSE_ALL}):
        shaper.shape(links)
    assert receiver.recv(1) == b"\0" and time.monotonic() - began >= 0.5
    assert received(receiver, 19) == [*range(1, 20)]


def test_only_the_duplicates_are_late(pair, netem):
    pair.shaper({LINK: Behaviour(duplicate=1.0, late_ns=200 * MILLISECOND)})
    began = time.monotonic()
    order = received(pair.send(7000, 50), 100)
    assert [*dict.fromkeys(order)] == [*range(50)] and time.monotonic() - began >= 0.2


def test_packets_overtake_each_other(pair, netem):
    shaper = pair.shaper({LINK: Behaviour(reorder=0.5, late_ns=200 * MILLISECOND)})
    order = received(pair.send(7000, 100), 100)
    assert order != sorted(order) == [*range(100)]
    assert 20 <= counted(shaper, "n1", 100)["reordered"] <= 80


@pytest.mark.soak
def test_a_jitter_may_exceed_the_limit_of_netem(pair, netem):
    pair.shaper({LINK: Behaviour(4 * SECOND, 4 * SECOND)})
    began = time.monotonic()
    received(pair.send(7000, 150), 150)
    assert time.monotonic() - began >= 7


def test_clients_are_delayed_in_both_directions(pair, netem):
    links, clients = {(CLIENTS, "n2"): Behaviour(100 * MILLISECOND)}, {CLIENTS: SENDERS["n1"]}
    shaper, began = pair.shaper(links, clients), time.monotonic()
    pair.connect(1)
    assert time.monotonic() - began >= 0.2 and not shaper.counts(), "port 1 is for probes"
    pair.connect(7000)
    counted(shaper, CLIENTS, 1, "requests")
    shaper.remove()
    pair.run("tc qdisc add dev eth0 ingress")
    with pytest.raises(ToolFailed, match="Replace it with clsact"):
        shaper.shape(links)
