"""A client for a cluster of Redis or Valkey. It needs redis-py (pip install 'redis>=6').

    export PATH="$(harness get conda:valkey-server@9)/bin:$PATH"
    harness run --nodes 6 --workload set --nemesis partition,kill \
        --client examples/redis/client.py --server 'sh examples/redis/redis.sh {index} {nodes:6379}'
"""

import redis
from redis.backoff import NoBackoff
from redis.cluster import ClusterNode, RedisCluster
from redis.retry import Retry

import harness


class Sets:
    def __init__(self, node: harness.Node) -> None:
        seeds = [ClusterNode(host, port) for host, port in node.seeds(6379)]
        # By default, the driver sends a command again after a lost connection.
        self.db = RedisCluster(startup_nodes=seeds, retry=Retry(NoBackoff(), 0), socket_timeout=1)

    def read(self, key: str) -> object:
        return self.db.smembers(key)

    def add(self, key: str, element: int) -> None:
        self.db.sadd(key, element)

    def settings(self) -> dict[str, str]:
        return {
            "writes": "at the master, without WAIT",
            "retries": "none",
            "driver": f"redis-py {redis.__version__}",
        }

    def close(self) -> None:
        self.db.close()
