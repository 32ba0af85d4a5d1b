"""A client for Prometheus, by remote write. Each element of a set is the value of a sample."""

import json
import struct
import time
from urllib.parse import urlencode
from urllib.request import Request, urlopen
from uuid import uuid4

import harness

HEADERS = {
    "Content-Type": "application/x-protobuf",
    "Content-Encoding": "snappy",
    "X-Prometheus-Remote-Write-Version": "0.1.0",
}


def varint(number: int) -> bytes:
    """A number in groups of seven bits, the lowest first."""
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number: int, content: bytes) -> bytes:
    """A string or a nested message in Protocol Buffers."""
    return varint(number << 3 | 2) + varint(len(content)) + content


def snappy(data: bytes) -> bytes:
    """A Snappy block that has only one literal, of at most 256 bytes."""
    return varint(len(data)) + bytes([60 << 2, len(data) - 1]) + data


class Prometheus:
    def __init__(self, node: harness.Node) -> None:
        self.url = f"http://{node.address(9090)}/api/v1"
        # The times in a series must increase, so each client writes its own series.
        self.instance, self.time_ms = uuid4().hex, 0

    def add(self, key: str, element: int) -> None:
        self.time_ms = max(self.time_ms + 1, time.time_ns() // 10**6)
        labels = {"__name__": "elements", "instance": self.instance, "key": key}
        series = b"".join(
            field(1, field(1, name.encode()) + field(2, text.encode()))
            for name, text in labels.items()
        )
        series += field(2, b"\x09" + struct.pack("<d", element) + b"\x10" + varint(self.time_ms))
        urlopen(Request(f"{self.url}/write", snappy(field(1, series)), HEADERS), timeout=5).close()

    def read(self, key: str) -> list[int]:
        # The range has the hour before now and the hour after now.
        query = urlencode({"query": f'elements{{key="{key}"}}[2h]', "time": time.time() + 3600})
        with urlopen(f"{self.url}/query?{query}", timeout=5) as answer:
            result = json.load(answer)["data"]["result"]
        return [int(value) for series in result for _, value in series["values"]]

    def settings(self) -> dict[str, str]:
        with urlopen(f"{self.url}/status/buildinfo", timeout=5) as answer:
            version = json.load(answer)["data"]["version"]
        return {"server": f"Prometheus {version}", "sync": "not after each write"}
