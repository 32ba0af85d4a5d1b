"""A client for RabbitMQ's quorum queues, with publisher confirms."""

from typing import Any

import pika  # type: ignore[import-not-found,import-untyped,unused-ignore]

import harness

QUORUM = {"x-queue-type": "quorum"}


def _connect(host: str, port: int) -> Any:
    return pika.BlockingConnection(pika.ConnectionParameters(host, port, heartbeat=0))


class Queues:
    value_type = bytes

    def __init__(self, node: harness.Node) -> None:
        self.node, self.connection = node, _connect(*node.address(5672))
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()
        self.declared: set[str] = set()

    def set_up_cluster(self) -> None:
        # All nodes know this queue only if they have formed one cluster.
        self._declare("ready")
        for host, port in self.node.seeds(5672):
            with _connect(host, port) as connection:
                connection.channel().queue_declare("ready", passive=True)

    def enqueue(self, key: str, element: bytes) -> None:
        self._declare(key)
        persistent = pika.BasicProperties(delivery_mode=2)
        self.channel.basic_publish("", key, element, persistent, mandatory=True)

    def dequeue(self, key: str) -> Any:
        self._declare(key)
        # The server does not confirm a separate ack. With auto_ack, it commits the removal first.
        return self.channel.basic_get(key, auto_ack=True)[2]

    def settings(self) -> dict[str, str]:
        return {"queues": "quorum", "publisher confirms": "on", "driver": pika.__version__}

    def close(self) -> None:
        if self.connection.is_open:
            self.connection.close()

    def _declare(self, key: str) -> None:
        if key not in self.declared:
            self.channel.queue_declare(key, durable=True, arguments=QUORUM)
            self.declared.add(key)
