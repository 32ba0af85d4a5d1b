"""A client for a filer of SeaweedFS. A register is a file, and a set is a folder of files."""

import json
from hashlib import sha256
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import harness

JSON = {"Accept": "application/json"}


class SeaweedFS:
    value_type = str

    def __init__(self, node: harness.Node) -> None:
        self.node, self.url = node, f"http://{node.address(8888)}/files"

    def set_up_cluster(self) -> None:
        for value in range(5):  # After its first write, a new master blocks writes for 15 s.
            self.write("first", str(value))

    def read(self, key: str) -> object:
        try:
            with urlopen(Request(f"{self.url}/{key}?limit=100000", None, JSON), timeout=5) as it:
                if it.headers.get_content_type() != "application/json":
                    return it.read()
                entries = json.load(it)["Entries"] or ()
        except HTTPError as error:
            if error.code != 404:
                raise
            return None
        return [self._element(key, entry["FullPath"].rpartition("/")[2]) for entry in entries]

    def write(self, key: str, value: str) -> None:
        url, headers = f"{self.url}/{key}?fsync=true", {"Content-Type": "text/plain"}
        urlopen(Request(url, value.encode(), headers, method="PUT"), timeout=5).close()

    def delete(self, key: str) -> None:
        urlopen(Request(f"{self.url}/{key}", method="DELETE"), timeout=5).close()

    def add(self, key: str, element: str) -> None:
        # A short element is also in the name of its file, so that a read needs few requests.
        name = f"is-{element}" if len(element) < 250 else sha256(element.encode()).hexdigest()
        self.write(f"{key}/{name}", element)

    def leader(self) -> bool:
        with urlopen(f"http://{self.node.address(9333)}/cluster/status", timeout=5) as answer:
            return bool(json.load(answer).get("IsLeader"))

    def compact(self) -> None:
        urlopen(f"http://{self.node.address(9333)}/vol/vacuum", timeout=15).close()

    def settings(self) -> dict[str, object]:
        return {"replication": "001", "fsync": True, "metadata": "a store at each filer"}

    def _element(self, key: str, name: str) -> object:
        if name.startswith("is-"):
            return name.removeprefix("is-")
        with urlopen(f"{self.url}/{key}/{name}", timeout=5) as answer:
            return answer.read()
