"""MinIO answers NoSuchKey for an object whose PUT it acknowledged.

    python minio_missing_object.py [--rollback] [--control]   # needs boto3, minio 2025-01-20

MinIO promises strict read-after-write consistency (docs/distributed/README.md). Of four drives, a
write needs three and a read needs two. The nodes run in new network and mount namespaces.

By default, one node misses two writes and returns. Then two other nodes stop. No version is on both
remaining drives, and MinIO answers 404 instead of 503. With --control, no node misses the writes.

With --rollback, one node is down, and an overwrite fails on the drive of the node that received it.
The rollback deletes the old version from the two remote drives, because DeleteVersionHandler drops
the option UndoWrite. With --control, the remote drives fail instead, so the rollback is local.

The exit code is 1 if a read returns NoSuchKey.
"""

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import cache
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

HOST = "10.0.0.1"  # In a container, MinIO does not accept 127.0.0.1.
PORTS = A, B, C, D = range(21340, 21344)
CONTROL = "--control" in sys.argv
USER, PASSWORD = "tester", "tester-password"
ENVIRONMENT = {
    "PATH": os.environ["PATH"],
    "MINIO_ROOT_USER": USER,
    "MINIO_ROOT_PASSWORD": PASSWORD,
    "MINIO_BROWSER": "off",
    "MINIO_UPDATE": "off",
    "MINIO_CI_CD": "1",  # Allows drives on the root disk.
}
SESSION = boto3.Session(USER, PASSWORD, region_name="us-east-1")
CONFIG = Config(retries={"total_max_attempts": 1}, proxies={})


@cache
def client(port: int) -> Any:
    return SESSION.client("s3", endpoint_url=f"http://{HOST}:{port}", config=CONFIG)


def read(port: int, key: str) -> str:
    try:
        return str(client(port).get_object(Bucket="test", Key=key)["Body"].read().decode())
    except ClientError as error:
        return str(error.response["Error"]["Code"])


def reaches_all_drives(root: str, port: int) -> bool:
    s3, key = client(port), f"probe-{time.monotonic_ns()}"
    with suppress(BotoCoreError, ClientError):
        with suppress(s3.exceptions.BucketAlreadyOwnedByYou):
            s3.create_bucket(Bucket="test")
        s3.put_object(Bucket="test", Key=key, Body="probe")
    return all(Path(root, str(drive), "test", key).exists() for drive in PORTS)


def wait_until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError("The nodes did not connect to each other.")
        time.sleep(0.5)


def hides_object(root: str, stack: ExitStack) -> bool:
    servers: dict[int, subprocess.Popen[bytes]] = {}
    drives = [f"http://{HOST}:{port}{root}/{port}" for port in PORTS]

    def start(*ports: int) -> None:
        for port in ports:
            command = "minio", "server", f"--address={HOST}:{port}", *drives
            server = subprocess.Popen(
                command,
                env=ENVIRONMENT | {"HOME": root},
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
            )
            servers[port] = stack.enter_context(server)
            stack.callback(server.kill)
        wait_until(lambda: all(reaches_all_drives(root, port) for port in PORTS))

    def stop(*ports: int) -> None:
        for port in ports:
            servers[port].kill()
            servers[port].wait()

    def write(value: str, *keys: str) -> None:
        for key in keys:
            client(A).put_object(Bucket="test", Key=key, Body=value)

    def misses(situation: str, *keys: str) -> bool:
        answers = {port: {key: read(port, key) for key in keys} for port in (C, D)}
        print(f"{situation}: {answers}")
        return any("NoSuchKey" in values.values() for values in answers.values())

    start(*PORTS)
    if "--rollback" in sys.argv:
        stop(D)
        write("old", "object")
        with ExitStack() as mounts:
            for port in (B, C) if CONTROL else (A,):
                path = f"{root}/{port}/test/object"
                subprocess.run(["mount", "--bind", "-o", "ro", path, path], check=True)
                mounts.callback(subprocess.run, ["umount", path], check=True)
            try:
                write("new", "object")
            except ClientError as error:
                print(f"The overwrite failed: {error.response['Error']['Code']}")
        start(D)
        return misses("All nodes run", "object")

    keys = "untouched", "overwritten", "created"
    write("old", "untouched", "overwritten")
    if not CONTROL:
        stop(D)
    write("new", "overwritten", "created")
    if not CONTROL:
        time.sleep(3)  # MinIO soon tries to heal a partial write. D must miss that too.
        start(D)
    stop(A, B)
    missing = misses("Two nodes run", *keys)
    start(A, B)
    return misses("All nodes run", *keys) or missing


if __name__ == "__main__":
    if "--inside" not in sys.argv:
        os.execvp("unshare", ["unshare", "-rnm", sys.executable, *sys.argv, "--inside"])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["ip", "address", "add", HOST, "dev", "lo"], check=True)
    subprocess.run(["minio", "--version"], check=True)
    with tempfile.TemporaryDirectory() as folder, ExitStack() as processes:
        sys.exit(hides_object(folder, processes))
