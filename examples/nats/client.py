"""A client for a log in NATS JetStream. It needs nats-py (pip) and nats-server (apt-get).

    harness run --nodes 3 --workload append --nemesis partition,kill \
        --client examples/nats/client.py --server "nats-server --name {node} --jetstream \
        --store_dir {data} --cluster_name log --cluster nats://{address}:6222 \
        --routes {peers:nats://{address}:6222}"
"""

# With Debian 12's nats-server 2.9.10, some runs find replicas that hold different messages.

from uuid import uuid4

from nats.aio.client import Client

import harness


class Log:
    def __init__(self, node: harness.Node) -> None:
        self.servers = [f"nats://{seed}" for seed in node.seeds(4222)]
        self.client = Client()
        self.stream = self.client.jetstream(timeout=1)

    async def append(self, key: str, element: int | str) -> None:
        if not self.client.is_connected:
            await self.client.connect(self.servers, dont_randomize=True, allow_reconnect=False)
            await self.stream.add_stream(name="log", subjects=["log.*"], num_replicas=3)
        # Without an id, an old and a new leader could both store the message.
        once = {"Nats-Msg-Id": uuid4().hex}
        await self.stream.publish(f"log.{key}", str(element).encode(), headers=once)

    async def read(self, key: str) -> list[str]:
        # A replica can be behind, so append a mark and read up to it.
        await self.append(key, mark := f"mark {uuid4()}")
        consumer = await self.stream.subscribe(f"log.{key}", ordered_consumer=True)
        texts = []
        while (text := (await consumer.next_msg()).data.decode()) != mark:
            texts.append(text)
        await consumer.unsubscribe()
        return [it for it in texts if not it.startswith("mark")]

    def settings(self) -> dict[str, object]:
        return {"replicas": 3, "reads": "up to a mark that is appended first", "retries": "none"}

    async def close(self) -> None:
        await self.client.close()
