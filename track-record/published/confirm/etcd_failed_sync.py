"""Shows that a member of etcd confirms writes after a failed sync of its log, and loses them.

    unshare -rn python3 etcd_failed_sync.py    # needs etcd and strace

A background task syncs the log when it records a snapshot. If this fails, the task releases the log
and panics. Until the panic ends the process, the member appends behind the unsynced record. The
script prolongs this moment with a full pipe for the panic's message.

Linux does not write a page again after a failed sync, unless it changes again. So the record begins
at the end of a page, and the script zeroes only this part, in place of a power loss.
"""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import time
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterator
from contextlib import chdir, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from urllib.request import urlopen

PAGE, ROOM, SNAPSHOT_COUNT = 4096, 24, 30
LEADER, FOLLOWER, ABSENT = NODES = 1, 2, 3
LOG = Path(f"{FOLLOWER}/member/wal/{0:016}-{0:016}.wal")
servers: dict[int, subprocess.Popen[bytes]] = {}


def start(
    node: int, election_ms: int, output: int = subprocess.DEVNULL, prefix: tuple[str, ...] = ()
) -> None:
    members = ",".join(f"{other}=http://127.0.0.{other}:2380" for other in NODES)
    host = f"http://127.0.0.{node}"
    command = f"""etcd --name {node} --data-dir {node} --initial-cluster {members}
        --listen-peer-urls {host}:2380 --initial-advertise-peer-urls {host}:2380
        --listen-client-urls {host}:2379 --advertise-client-urls {host}:2379
        --snapshot-count {SNAPSHOT_COUNT} --election-timeout {election_ms} --log-level error
        --initial-election-tick-advance=false"""
    servers[node] = subprocess.Popen([*prefix, *command.split()], stderr=output)


def kill(*nodes: int) -> None:
    for node in nodes:
        servers[node].kill()
        servers.pop(node).wait()


def until(condition: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + 30
    while time.monotonic() < deadline:
        with suppress(OSError):
            if result := condition():
                return result
        time.sleep(0.05)
    raise SystemExit("A step did not succeed within 30 s.")


def ask(node: int, path: str, **fields: str) -> Any:
    body = {name: b64encode(text.encode()).decode() for name, text in fields.items()}
    with urlopen(f"http://127.0.0.{node}:2379/v3/{path}", json.dumps(body).encode(), 5) as answer:
        return json.load(answer)


def read(node: int) -> str:
    pairs = until(lambda: ask(node, "kv/range", key="key")).get("kvs")
    return b64decode(pairs[0]["value"]).decode() if pairs else ""


def log_size() -> int:
    """The file is preallocated, and its records are padded to eight bytes."""
    with LOG.open("rb") as file:
        return (len(file.read(1 << 20).rstrip(b"\0")) + 7) // 8 * 8


def pad(length: int) -> int:
    """Writes a value. Returns how many further bytes the follower's log has needed for it."""
    before = log_size()
    ask(LEADER, "kv/put", key="other", value="x" * length)
    time.sleep(0.1)
    return log_size() - before - length


@contextmanager
def injecting(fault: str, sign: str, *options: str) -> Iterator[None]:
    """Injects into the follower's system calls, until their list shows the ``sign``."""
    command = ["strace", "-fy", "-o", "calls", "-e", f"trace={fault.partition(':')[0]}"]
    command += ["-e", f"inject={fault}", "-p", str(servers[FOLLOWER].pid), *options]
    with subprocess.Popen(command, stderr=subprocess.PIPE) as strace:
        try:
            assert strace.stderr and b"attached" in strace.stderr.readline()
            yield
            until(lambda: sign in Path("calls").read_text())
        finally:
            strace.terminate()
            strace.communicate()


def full_pipe() -> int:
    _, pipe = os.pipe()
    os.set_blocking(pipe, False)
    with suppress(BlockingIOError):
        while True:
            os.write(pipe, bytes(PAGE))
    os.set_blocking(pipe, True)
    return pipe


def write_after_failed_sync() -> int:
    """Returns the place of the bytes that were not synced."""
    start(LEADER, 2000)
    start(FOLLOWER, 20_000, full_pipe())
    start(ABSENT, 20_000)
    until(lambda: ask(LEADER, "kv/put", key="key", value="old"))
    assert read(FOLLOWER) == read(ABSENT) == "old"
    kill(ABSENT)
    overhead = 0
    while int(ask(LEADER, "maintenance/status")["raftIndex"]) < SNAPSHOT_COUNT:
        overhead = pad(200)
    # Only the snapshot's own file gets an fsync. The next sync of the log is that of its record.
    with injecting("fsync:signal=STOP", "stopped by SIGSTOP"):
        pad(200 + (-log_size() - overhead - 200 - ROOM) % PAGE)
    unsynced = log_size()
    with injecting("fdatasync:error=EIO", "INJECTED", "-P", str(LOG.absolute())):
        servers[FOLLOWER].send_signal(signal.SIGCONT)
    print(f"The sync of bytes {unsynced} to {log_size()} of the follower's log has failed.")
    assert unsynced // PAGE < log_size() // PAGE
    ask(LEADER, "kv/put", key="key", value="new")
    print("Then the leader and this follower have acknowledged the value 'new'.")
    kill(LEADER, FOLLOWER)
    return unsynced


def check(what: str, offset: int, zeros: int) -> None:
    with TemporaryDirectory() as copy, chdir(shutil.copytree(".", copy, dirs_exist_ok=True)):
        with LOG.open("r+b") as file:
            os.pwrite(file.fileno(), bytes(zeros), offset)
        start(FOLLOWER, 1000)
        start(ABSENT, 1000)
        print(f"{what}, the followers return {read(FOLLOWER)!r} and {read(ABSENT)!r}.")
        kill(FOLLOWER, ABSENT)


if __name__ == "__main__":
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    print(subprocess.check_output(["etcd", "--version"], text=True).splitlines()[0])
    with TemporaryDirectory() as folder, chdir(folder):
        try:
            place = write_after_failed_sync()
            check("With these bytes", place, 0)
            check(f"Without the first {-place % PAGE}", place, -place % PAGE)
        finally:
            kill(*servers)
