"""Checks gates with real sockets, in namespaces of its own. The argument names the check."""

import select
import socket
import sys
import time
from pathlib import Path

from harness.agent import linux, namespaces
from harness.agent.machines import Behaviour, Machine
from harness.agent.network import bridge, nfqueue, rules
from harness.agent.network.queueing import Shaper
from harness.agent.network.ruleset import Rules

THERE, BACK = ("a", "b"), ("b", "a")


def socket_in(node, kind=socket.SOCK_STREAM):
    with linux.in_netns(node.netns):
        made = socket.socket(type=kind)
    made.bind((node.address, 0))
    return made


def overtaken(nodes, senders):
    """The sender is reset, whatever happens to the data in the other direction."""
    shaper = Shaper(nodes, senders, rules.UNGUARDED)
    shaper.shape(dict.fromkeys((THERE, BACK), Behaviour(gated=True)))
    ends = []  # A closed socket would send further packets.
    for opposite in ([True], [False], [True, 0, "overtaken"]):
        shaper.set_gates({THERE: [True], BACK: [True]})
        client, listener = map(socket_in, nodes)
        listener.listen()
        client.connect(listener.getsockname())
        ends += client, listener.accept()[0]
        shaper.set_gates({THERE: [False], BACK: [False]})
        for end in ends[-2:]:
            end.send(b"message")
        while not all(shaper.set_gates({}).values()):
            time.sleep(0.005)
        shaper.set_gates({THERE: [True, 0, "overtaken"], BACK: opposite})
        (resets := select.poll()).register(client, select.POLLHUP)
        assert resets.poll(20_000), opposite


def overflow(nodes, senders):
    """No packet passes a queue whose socket is full."""
    with linux.in_netns(nodes[1].netns):
        queue = nfqueue.Queue()
    queue.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    queueing = Rules(rules.pick(rules.SHAPE)[0], rules.SHAPE, nodes, senders)
    queueing.set({THERE: "queue"})
    sender, receiver = (socket_in(node, socket.SOCK_DGRAM) for node in nodes)
    for _ in range(50):
        sender.sendto(bytes(1000), receiver.getsockname())
    queueing.set({})
    sender.sendto(b"last", receiver.getsockname())
    assert receiver.recv(9) == b"last"


def idle(nodes, senders):
    """The kernel passes the packets at an open gate, but only until the link gets another order."""
    gated = Behaviour(gated=True)
    shaper = Shaper(nodes, senders, rules.UNGUARDED)
    shaper.shape({THERE: gated, BACK: gated})
    a, b = (socket_in(node, socket.SOCK_DGRAM) for node in nodes)

    def send(sender, receiver, data):
        sender.sendto(data, receiver.getsockname())

    def await_count(link, name, count):
        while shaper.counts().get(link, {}).get(name) != count:
            time.sleep(0.005)

    for number in range(1, 4):
        send(a, b, b"free")
        assert b.recv(9) == b"free"
        shaper.set_gates({THERE: [False]})
        send(a, b, b"held")
        send(b, a, b"back")
        assert a.recv(9) == b"back"
        await_count(THERE, "seen", number)
        assert shaper.set_gates({})[THERE] == 1
        assert not select.select([b], [], [], 0)[0]
        shaper.set_gates({THERE: [True]})
        assert b.recv(9) == b"held"
    assert not shaper.counts().get(BACK)

    port = (f"a:{b.getsockname()[1]}", "b")
    for link in (THERE, port):
        shaper.shape({THERE: gated, BACK: gated} | {link: Behaviour(gated=link == THERE, loss=1)})
        send(a, b, b"lost")
        await_count(link, "lost", 1)
        shaper.shape({THERE: gated, BACK: gated})
        send(a, b, b"free")
        assert b.recv(9) == b"free"


def reattached(nodes, senders):
    """A closed gate stays closed if its node gets a new network, as a restarted container does."""
    shaper = Shaper(nodes, senders, rules.UNGUARDED)
    shaper.shape(dict.fromkeys((THERE, BACK), Behaviour(gated=True)))
    shaper.set_gates({THERE: [False]})
    new = Machine("b", bridge.address(3), hub.add_node(3), Path())
    shaper.reattach(new)
    shaper.move({**senders, "b": [new.address]})
    sender, receiver = (socket_in(node, socket.SOCK_DGRAM) for node in (nodes[0], new))
    sender.sendto(b"held", receiver.getsockname())
    while not shaper.set_gates({})[THERE]:
        assert not select.select([receiver], [], [], 0.005)[0]
    shaper.set_gates({THERE: [True]})
    assert receiver.recv(9) == b"held"


if __name__ == "__main__":
    namespaces.enter()
    hub = bridge.Bridge()
    machines = [
        Machine(name, bridge.address(number), hub.add_node(number), Path())
        for number, name in enumerate(THERE, 1)
    ]
    globals()[sys.argv[1]](machines, {node.node: [node.address] for node in machines})
