"""A client for the filer of SeaweedFS. Each key is a file, and each write asks for a sync."""

from urllib.error import HTTPError
from urllib.request import Request, urlopen

import harness


class SeaweedFS:
    def __init__(self, node: harness.Node) -> None:
        self.url = f"http://{node.address(8888)}"

    def set_up_cluster(self) -> None:
        for value in range(5):  # After its first write, a new master blocks writes for 15 s.
            self.write("first", value)

    def write(self, key: str, value: int) -> None:
        self._put(f"{key}?fsync=true", str(value))

    def append(self, key: str, element: int) -> None:
        self._put(f"{key}?fsync=true&op=append", f"{element}\n")

    def read(self, key: str) -> object:
        try:
            with urlopen(f"{self.url}/files/{key}", timeout=5) as answer:
                text = answer.read().decode()
        except HTTPError as error:
            if error.code != 404:
                raise
            return None
        return text.split() if "\n" in text else text

    def settings(self) -> dict[str, object]:
        with urlopen(self.url, timeout=5) as answer:
            return {"server": answer.headers["Server"], "fsync": True}

    def _put(self, path: str, text: str) -> None:
        request = Request(
            f"{self.url}/files/{path}", text.encode(), {"Content-Type": "text/plain"}, method="PUT"
        )
        urlopen(request, timeout=5).close()
