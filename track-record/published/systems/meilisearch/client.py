"""A client for Meilisearch. Each key is a document, and a write waits for its task."""

import json
import time
from http.client import HTTPConnection
from typing import Any

import harness


class Documents:
    def __init__(self, node: harness.Node) -> None:
        self.http = HTTPConnection(*node.address(7700), timeout=4)

    def ask(self, path: str, body: object = None) -> Any:
        method, text = ("POST", json.dumps(body)) if body else ("GET", None)
        self.http.request(method, path, text, {"Content-Type": "application/json"})
        response = self.http.getresponse()
        answer = json.load(response)
        if response.status >= 400 and answer["code"] != "document_not_found":
            raise OSError(answer["message"])
        return answer

    def set_up_cluster(self) -> None:
        self.write("first", 0)  # The first document creates the index.

    def read(self, key: str) -> Any:
        return self.ask(f"/indexes/test/documents/{key}").get("value")

    def write(self, key: str, value: int) -> None:
        task = self.ask("/indexes/test/documents", [{"id": key, "value": value}])
        path, deadline = f"/tasks/{task['taskUid']}", time.monotonic() + 4
        while task["status"] != "succeeded":
            if task["status"] == "failed" or time.monotonic() > deadline:
                raise OSError(task.get("error") or task["status"])
            time.sleep(0.05)
            task = self.ask(path)

    def settings(self) -> dict[str, object]:
        return {"server": f"Meilisearch {self.ask('/version')['pkgVersion']}"}

    def close(self) -> None:
        self.http.close()
