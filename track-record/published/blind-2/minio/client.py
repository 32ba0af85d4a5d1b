"""A client for MinIO, without retries. Each key is an object in a bucket without versioning."""

from contextlib import suppress
from threading import Lock
from typing import Any

import boto3
from botocore.config import Config

import harness

BUCKET = "test"
CONFIG = Config(
    retries={"total_max_attempts": 1},
    connect_timeout=5,
    read_timeout=10,
    proxies={},
    request_checksum_calculation="when_required",
)
SESSION = boto3.Session("harness", "harness-test", region_name="us-east-1")
SESSION_LOCK = Lock()  # A session is not thread-safe.


class MinIO:
    value_type = bytes

    def __init__(self, node: harness.Node) -> None:
        url = f"http://{node.address(9000)}"
        with SESSION_LOCK:
            self.s3: Any = SESSION.client("s3", endpoint_url=url, config=CONFIG)

    def set_up_cluster(self) -> None:
        with suppress(self.s3.exceptions.BucketAlreadyOwnedByYou):
            self.s3.create_bucket(Bucket=BUCKET)

    def read(self, key: str) -> bytes | None:
        return self._get(key)[0]

    def write(self, key: str, value: bytes) -> None:
        self.s3.put_object(Bucket=BUCKET, Key=key, Body=value)

    def delete(self, key: str) -> None:
        self.s3.delete_object(Bucket=BUCKET, Key=key)

    def settings(self) -> dict[str, str]:
        return {"retries": "none", "versioning": "off"}

    def close(self) -> None:
        self.s3.close()

    def _get(self, key: str) -> tuple[bytes | None, str]:
        try:
            answer = self.s3.get_object(Bucket=BUCKET, Key=key)
        except self.s3.exceptions.NoSuchKey:
            return None, ""
        return answer["Body"].read(), answer["ETag"]
