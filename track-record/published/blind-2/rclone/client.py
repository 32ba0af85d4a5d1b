"""A client for the S3 server of rclone. Each key is an object, and no request is sent twice."""

from http.client import HTTPConnection

import harness


class Bucket:
    value_type = bytes

    def __init__(self, node: harness.Node) -> None:
        self.http = HTTPConnection(*node.address(8080), timeout=5)

    def set_up_cluster(self) -> None:
        self._ask("PUT", "", allowed=409)  # The bucket may exist already.

    def read(self, key: str) -> bytes | None:
        return self._ask("GET", f"/{key}", allowed=404)

    def write(self, key: str, value: bytes) -> None:
        self._ask("PUT", f"/{key}", value)

    def delete(self, key: str) -> None:
        self._ask("DELETE", f"/{key}")

    def settings(self) -> dict[str, str]:
        return {"server": "rclone serve s3", "backend": "local folder", "retries": "none"}

    def close(self) -> None:
        self.http.close()

    def _ask(
        self, method: str, path: str, body: bytes | None = None, allowed: int = 0
    ) -> bytes | None:
        self.http.request(method, f"/test{path}", body)
        answer = self.http.getresponse()
        content = answer.read()
        if answer.status == allowed:
            return None
        if answer.status not in (200, 204):
            raise OSError(f"{answer.status} {content.decode()}")
        return content
