"""Asks the servers of ``gauge_server.py`` what a fault does to them."""

import time
from uuid import uuid4

from tests.programs import gauge_server

MAIN, OTHER = gauge_server.PORTS
LIMIT_S = 60


class Nodes:
    def __init__(self, system):
        self.system, self.inject = system, system.inject
        self._clients = {node: system.client(node) for node in system.nodes}

    def do(self, node, *request):
        return self.system.retry(self._clients[node].do, *request)

    def trip(self, source, to, port, size=0, timeout_s=LIMIT_S):
        return self.do(source, "trip", self.system.address(to), port, size, timeout_s)

    def flood(self, source, to, port, number):
        label = uuid4().hex
        self.do(source, "flood", self.system.address(to), port, label, number)
        return lambda: self.do(to, "heard", label)

    def arrived(self, source, to, port, number):
        """How many datagrams arrive. A later one that arrives shows that all are through."""
        heard, end_s = self.flood(source, to, port, number), time.monotonic() + LIMIT_S
        while not self.flood(source, to, port, 20)():
            assert time.monotonic() < end_s
        return heard()


def proof_of(fault):
    record = fault.record
    assert record.proven, (record.took_effect, record.healed)
    return record.took_effect.figures
