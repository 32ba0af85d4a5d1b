"""A client for a Redis Cluster, which waits for the shard's only replica after each call."""

from typing import Any

from redis import Redis
from redis.backoff import NoBackoff
from redis.cluster import ClusterNode, RedisCluster
from redis.retry import Retry

import harness

READ = """if redis.call('TYPE', KEYS[1]).ok == 'list' then
    return redis.call('LRANGE', KEYS[1], 0, -1) end
return redis.call('GET', KEYS[1])"""


class Store:
    value_type = bytes

    def __init__(self, node: harness.Node) -> None:
        # By default, the driver sends a command again after a lost connection.
        self.options: dict[str, Any] = {"retry": Retry(NoBackoff(), 0), "socket_timeout": 3}
        self.node, self.local = node, Redis(*node.address(6379), **self.options)
        self.cluster: Any = None

    def set_up_cluster(self) -> None:
        for host, port in self.node.seeds(6379):
            with Redis(host, port, **self.options) as server:
                info: Any = server.info("replication")
            if not info["connected_slaves"] and info.get("master_link_status") != "up":
                raise harness.Failed("a shard has no replica yet")

    def read(self, key: str) -> Any:
        return self._call(key, "EVAL", READ, 1, key)

    def write(self, key: str, value: bytes) -> None:
        self._call(key, "SET", key, value)

    def delete(self, key: str) -> None:
        self._call(key, "DEL", key)

    def append(self, key: str, element: bytes) -> None:
        self._call(key, "RPUSH", key, element)

    def leader(self) -> bool:
        info: Any = self.local.info("replication")
        return bool(info["role"] == "master")

    def compact(self) -> None:
        self.local.bgrewriteaof()

    def settings(self) -> dict[str, str]:
        return {"appendfsync": "always", "reads and writes": "WAIT 1", "retries": "none"}

    def close(self) -> None:
        self.local.close()
        if self.cluster:
            self.cluster.close()

    def _call(self, key: str, *command: Any) -> Any:
        if not self.cluster:
            seeds = [ClusterNode(host, port) for host, port in self.node.seeds(6379)]
            self.cluster = RedisCluster(startup_nodes=seeds, **self.options)
        master = self.cluster.get_redis_connection(self.cluster.get_node_from_key(key))
        pipeline = master.pipeline(transaction=False).execute_command(*command)
        # WAIT covers only writes. The counter makes it cover a read or an empty delete too.
        answer, _, replicas = pipeline.incr(f"{{{key}}}:calls").wait(1, 2000).execute()
        if not replicas:
            raise TimeoutError("The replica did not confirm the call.")
        return answer
