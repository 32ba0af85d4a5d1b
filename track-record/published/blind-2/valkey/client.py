"""A client for one Valkey server. Transactions use MULTI and EXEC."""

from collections.abc import Iterable
from typing import Any

from redis import Redis
from redis.backoff import NoBackoff
from redis.retry import Retry

import harness

READ = """if redis.call('TYPE', KEYS[1]).ok == 'list' then
    return redis.call('LRANGE', KEYS[1], 0, -1) end
return redis.call('GET', KEYS[1])"""


class Valkey:
    value_type = bytes

    def __init__(self, node: harness.Node) -> None:
        # By default, the driver sends a command again after a lost connection.
        self.db: Any = Redis(*node.address(6379), retry=Retry(NoBackoff(), 0), socket_timeout=4)

    def read(self, key: str) -> Any:
        return self.db.eval_ro(READ, 1, key)

    def write(self, key: str, value: bytes) -> None:
        self.db.set(key, value)

    def delete(self, key: str) -> None:
        self.db.delete(key)

    def append(self, key: str, element: bytes) -> None:
        self.db.rpush(key, element)

    def transaction(self, ops: Iterable[tuple[Any, ...]]) -> list[Any]:
        steps, multi = [*ops], self.db.pipeline(transaction=True)
        for f, key, *values in steps:
            if f == "r":
                multi.lrange(key, 0, -1)
            else:
                multi.rpush(key, *values)
        answers = zip(steps, multi.execute(), strict=True)
        return [answer if step[0] == "r" else None for step, answer in answers]

    def compact(self) -> None:
        self.db.bgrewriteaof()

    def settings(self) -> dict[str, object]:
        version = self.db.info("server")["valkey_version"]
        return {"server": f"Valkey {version}", **self.db.config_get("appendfsync")}

    def close(self) -> None:
        self.db.close()
