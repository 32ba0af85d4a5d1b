"""A client for the volume server of SeaweedFS. Each write asks for a sync."""

import zlib
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import harness


class SeaweedFS:
    def __init__(self, node: harness.Node) -> None:
        self.node = node

    def set_up_cluster(self) -> None:
        urlopen(f"http://{self.node.address(9333)}/vol/grow?count=1", timeout=5).close()

    def write(self, key: str, value: int) -> None:
        request = Request(
            f"{self._url(key)}?fsync=true",
            str(value).encode(),
            {"Content-Type": "text/plain"},
            method="PUT",
        )
        urlopen(request, timeout=5).close()

    def read(self, key: str) -> object:
        try:
            with urlopen(self._url(key), timeout=5) as answer:
                return answer.read()
        except HTTPError as error:
            if error.code != 404:
                raise
            return None

    def _url(self, key: str) -> str:
        # A file id consists of the volume, a number and a cookie.
        return f"http://{self.node.address(8080)}/1,{zlib.crc32(key.encode()):08x}12345678"
