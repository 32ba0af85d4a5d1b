"""A client for Tarantool, which calls the functions of server.lua."""

from typing import Any

import tarantool  # type: ignore[import-not-found,import-untyped,unused-ignore]

import harness

CONFLICT = 97


class Lists:
    def __init__(self, node: harness.Node) -> None:
        self.db = tarantool.Connection(
            *node.address(3301), socket_timeout=4, reconnect_max_attempts=0, fetch_schema=False
        )

    def read(self, key: str) -> Any:
        return self.db.call("read", [key])[0]

    def append(self, key: str, element: int) -> None:
        try:
            self.db.call("append", [key, element])
        except tarantool.DatabaseError as error:
            if not isinstance(error, tarantool.NetworkError) and error.code == CONFLICT:
                raise harness.Failed("conflict") from None
            raise

    def compact(self) -> None:
        self.db.call("box.snapshot")

    def settings(self) -> dict[str, object]:
        version, mode = self.db.eval("return box.info.version, box.cfg.wal_mode")
        return {"server": f"Tarantool {version}", "engine": "vinyl", "wal_mode": mode}

    def close(self) -> None:
        self.db.close()
