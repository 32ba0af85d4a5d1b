"""Shows that a restarted member of etcd confirms an entry that it has never synced, and loses it.

    unshare -rn python3 etcd_unsynced_recovery.py    # needs etcd and strace

A follower is killed between the write of an entry and its sync. After its restart it reads the
entry from the page cache, and tells the leader that it has it. Only the next entry brings a sync.
The script delays that sync, and then zeroes the unsynced bytes, in place of a power loss.
"""

from __future__ import annotations

import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import chdir
from pathlib import Path
from tempfile import TemporaryDirectory

from etcd_failed_sync import (
    ABSENT,
    FOLLOWER,
    LEADER,
    LOG,
    ask,
    check,
    injecting,
    kill,
    log_size,
    read,
    servers,
    start,
    until,
)

MESSAGE_LIMIT = 1 << 20
"""A next entry of this size does not fit into the same message."""


def write_without_a_sync() -> int:
    """Returns the place of the bytes that were not synced."""
    start(LEADER, 5000)
    start(FOLLOWER, 50_000)
    start(ABSENT, 50_000)
    until(lambda: ask(LEADER, "kv/put", key="key", value="old"))
    assert read(FOLLOWER) == read(ABSENT) == "old"
    kill(ABSENT)
    unsynced, only_log = log_size(), ("-P", str(LOG.absolute()))
    with ThreadPoolExecutor() as pool:
        with injecting("fdatasync:error=EIO:signal=KILL", "killed by SIGKILL", *only_log):
            write = pool.submit(ask, LEADER, "kv/put", key="key", value="new")
        kill(FOLLOWER)
        print(f"The follower was killed before it synced bytes {unsynced} to {log_size()}.")
        pool.submit(ask, LEADER, "kv/put", key="other", value="x" * MESSAGE_LIMIT)
        time.sleep(1)  # Once the leader has missed the follower, it sends it one message at a time.
        assert not write.done()
        strace = "strace", "-Df", "-o", "syncs", "-e", "trace=fsync,fdatasync", *only_log
        delay = "-e", "inject=fsync,fdatasync:delay_enter=10s"
        start(FOLLOWER, 50_000, prefix=(*strace, *delay))
        write.result()
    assert "= 0" not in Path("syncs").read_text()
    print("It has restarted, and has not synced its log. The value 'new' is acknowledged.")
    kill(LEADER, FOLLOWER)
    return unsynced


if __name__ == "__main__":
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    print(subprocess.check_output(["etcd", "--version"], text=True).splitlines()[0])
    with TemporaryDirectory() as folder, chdir(folder):
        try:
            place = write_without_a_sync()
            check("With these bytes", place, 0)
            check("Without them", place, log_size() - place)
        finally:
            kill(*servers)
