"""A client for Tarantool with synchronous replication, which calls the functions of server.lua."""

from typing import Any

import tarantool  # type: ignore[import-not-found,import-untyped,unused-ignore]

import harness

FOLLOWERS = """local count = 0
for _, it in pairs(box.info.replication) do
    if it.downstream and it.downstream.status == 'follow' then count = count + 1 end
end
return count"""


class Store:
    value_type = str

    def __init__(self, node: harness.Node) -> None:
        self.db = tarantool.Connection(
            *node.address(3301), socket_timeout=4, reconnect_max_attempts=0, fetch_schema=False
        )
        self.node = node

    def set_up_cluster(self) -> None:
        # A replica cannot join while a write waits for its quorum.
        if self.db.eval(FOLLOWERS)[0] < len(self.node.seeds(3301)) - 1:
            raise harness.Failed("a replica has not joined yet")

    def read(self, key: str) -> Any:
        return self._call("read", key)

    def write(self, key: str, value: str) -> None:
        self._call("write", key, value)

    def cas(self, key: str, old: str | None, new: str) -> bool:
        return bool(self._call("cas", key, old, new))

    def append(self, key: str, element: str) -> None:
        self._call("append", key, element)

    def leader(self) -> bool:
        return not self.db.eval("return box.info.ro")[0]

    def compact(self) -> None:
        self.db.call("box.snapshot")

    def settings(self) -> dict[str, object]:
        version, mode = self.db.eval("return box.info.version, box.cfg.wal_mode")
        return {"server": f"Tarantool {version}", "wal_mode": mode, "synchronous quorum": 2}

    def close(self) -> None:
        self.db.close()

    def _call(self, function: str, *arguments: object) -> Any:
        if self.node.name != "n1":
            raise harness.Failed("not the master")
        return next(iter(self.db.call(function, list(arguments))), None)
