"""A client for InfluxDB. Each key is a series: one point at time 0, or a point for each element."""

import json
import time
from typing import Any
from urllib.parse import urlencode
from urllib.request import urlopen

import harness


class InfluxDB:
    value_type = str

    def __init__(self, node: harness.Node) -> None:
        self.url = f"http://{node.address(8086)}"

    def set_up_cluster(self) -> None:
        self._query("CREATE DATABASE test")

    def read(self, key: str) -> object:
        points = self._query(f"SELECT value FROM items WHERE item = '{key}'")
        if not points:
            return None
        return points[0][1] if points[0][0] == 0 else [value for _, value in points]

    def write(self, key: str, value: str) -> None:
        self._write(key, value, 0)

    def delete(self, key: str) -> None:
        self._query(f"DELETE FROM items WHERE item = '{key}'")

    def add(self, key: str, element: str) -> None:
        self._write(key, element, time.time_ns())

    def settings(self) -> dict[str, str]:
        with urlopen(f"{self.url}/ping", timeout=5) as answer:
            return {"server": answer.headers["X-Influxdb-Version"], "wal-fsync-delay": "0s"}

    def _write(self, key: str, value: str, time_ns: int) -> None:
        line = f'items,item={key} value="{value}" {time_ns}'
        urlopen(f"{self.url}/write?db=test", line.encode(), timeout=5).close()

    def _query(self, statement: str) -> list[Any]:
        form = urlencode({"db": "test", "epoch": "ns", "q": statement})
        with urlopen(f"{self.url}/query", form.encode(), timeout=5) as answer:
            (result,) = json.load(answer)["results"]
        if "error" in result:
            raise RuntimeError(result["error"])
        return [point for series in result.get("series", ()) for point in series["values"]]
