"""Redis with Sentinel. Clients use the library redis-py."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from harness.core.cluster import Place
from harness.core.errors import Failed
from harness.core.programs import Program
from harness.core.promises import OFF, SERVES, STANDBY
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.target import CustomTarget

LIST = "list:"
"""Begins the keys of lists, so that a read can ask for both types without an error."""


class Store:
    """A client for one node. Only a master answers, because replicas can have old data."""

    value_type = str

    def __init__(self, node: Node) -> None:
        from redis import Redis
        from redis.backoff import NoBackoff
        from redis.retry import Retry

        host, port = node.address(6379)
        # By default the library repeats requests, so a write could be done twice.
        self.redis = Redis(host, port, socket_timeout=4, retry=Retry(NoBackoff(), 0))

    def read(self, key: str) -> Any:
        """The value or the list of a key. The same transaction checks that this is a master."""
        transaction = self.redis.pipeline()
        transaction.role()
        transaction.get(key)
        transaction.lrange(f"{LIST}{key}", 0, -1)
        (role, *_), value, elements = transaction.execute()
        if role != b"master":
            raise Failed("a replica")
        return elements or value

    def write(self, key: str, value: int | str) -> None:
        """Writes a key. Returns when the master has the write."""
        self._change(self.redis.set, key, value)

    def append(self, key: str, element: str) -> None:
        """Appends to a list. Returns when the master has the element."""
        self._change(self.redis.rpush, f"{LIST}{key}", element)

    def _change(self, command: Callable[..., object], key: str, value: int | str) -> None:
        from redis.exceptions import BusyLoadingError, ResponseError

        try:
            command(key, value)
        except (ResponseError, BusyLoadingError) as error:
            # Redis checks whether it can carry out a write before it changes anything. For example,
            # a replica refuses it, and so does a server that is still loading its data.
            raise Failed(str(error)) from None

    def leader(self) -> bool | str:
        """True if this is a master. Otherwise the address of its master."""
        role, *more = self.redis.role()
        if role == b"master":
            return True
        host, _, link, _ = more
        if link != b"connected":
            raise Failed("no link to a master")
        return bytes(host).decode()

    def settings(self) -> Mapping[str, object]:
        """What this client asks for, and how the server stores writes."""
        import redis

        found: dict[Any, object] = {
            "writes": "at the master, without WAIT",
            "reads": "at a master",
            "retries": "none",
        }
        with suppress(redis.ResponseError):  # A server may forbid these commands.
            about = self.redis.info("server")
            # Valkey also reports the version of Redis that it is compatible with.
            server = "Valkey" if "valkey_version" in about else "Redis"
            found["server"] = f"{server} {about[f'{server.lower()}_version']}"
            for name in ("appendonly", "appendfsync", "min-replicas-to-write"):
                found |= self.redis.config_get(name)
        return {**found, "driver": f"redis-py {redis.__version__}"}

    def close(self) -> None:
        """Closes the connection."""
        self.redis.close()


class Redis(CustomTarget):
    """Redis with a master that Sentinel chooses."""

    name = "redis"
    promise = "linearizable operations at the master, as long as no replica takes over"
    failover = STANDBY
    copies = OFF
    after_disk_error = SERVES
    caller = Store
    programs = (Program("redis-server", "redis-server"),)
    library = "redis"
    command = (
        "sh -c 'redis-server sentinel.conf --sentinel & exec redis-server redis.conf \"$@\"' sh"
    )

    def files(self, place: Place) -> Mapping[str, str]:
        """The configurations of Redis and Sentinel.

        Both programs also save their changes in these files, and read them after a restart. The
        files list all Sentinels. Otherwise the harness would have to wait until the Sentinels find
        each other.
        """
        mine, first = place.addresses[place.node], next(iter(place.addresses.values()))
        names = {at: f"{number:040}" for number, at in enumerate(place.addresses.values())}
        others = [at for at in names if at != mine]
        both = f"bind {mine}\nprotected-mode no\ndir {place.home}/data\n"
        watched = [
            f"sentinel myid {names[mine]}",
            f"sentinel monitor store {first} 6379 2",
            "sentinel down-after-milliseconds store 1000",
            "sentinel failover-timeout store 5000",
            *(f"sentinel known-replica store {at} 6379" for at in names if at != first),
            *(f"sentinel known-sentinel store {at} 26379 {names[at]}" for at in others),
        ]
        # With the default, a slow disk delays writes to the file, and a kill loses them.
        durable = "appendonly yes\nappendfsync always\n"
        follows = "" if mine == first else f"replicaof {first} 6379"
        return {
            # By default a master waits 5 s for further replicas before it starts to replicate.
            "redis.conf": f"{both}{durable}repl-diskless-sync-delay 0\n{follows}",
            "sentinel.conf": both + "\n".join(watched),
        }
