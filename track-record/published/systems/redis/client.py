"""A client for one Redis server. Each call waits until its result is on disk."""

from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

import harness


class Lists:
    def __init__(self, node: harness.Node) -> None:
        host, port = node.address(6379)
        self.db: Any = redis.Redis(host, port, retry=Retry(NoBackoff(), 0), socket_timeout=4)

    def durably(self, *command: object) -> Any:
        # WAITAOF waits only for writes of its own connection, so a read also needs a write.
        calls = self.db.pipeline(transaction=False).execute_command(*command).incr("calls")
        answer, _, (synced, _) = calls.waitaof(1, 0, 3000).execute()
        if not synced:
            raise TimeoutError("not on disk yet")
        return answer

    def read(self, key: str) -> Any:
        return self.durably("LRANGE", key, 0, -1)

    def append(self, key: str, element: int) -> None:
        self.durably("RPUSH", key, element)

    def compact(self) -> None:
        self.db.bgrewriteaof()

    def settings(self) -> dict[str, object]:
        return {
            "server": f"Redis {self.db.info('server')['redis_version']}",
            "calls": "with WAITAOF 1 0",
            **self.db.config_get("appendfsync", "aof-load-*"),
        }

    def close(self) -> None:
        self.db.close()
