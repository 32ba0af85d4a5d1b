"""DiskCache commits the row of a large value without syncing the value's file.

    pip install diskcache==5.6.3 && python diskcache_unsynced_value.py      # needs strace

The script empties each value file for which strace shows no sync, as a power loss can. The cache
then returns an empty value instead of a miss. The small value is a control, which SQLite stores.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

PROGRAM = """
import diskcache, os, sys
cache = diskcache.Cache(sys.argv[1], sqlite_synchronous=2)
cache.add("key", b"x" * int(sys.argv[2]))
print(len(cache["key"]), flush=True)
os._exit(0)
"""
STRACE = "strace", "-fy", "-e", "trace=fsync,fdatasync"


def survives(size: int) -> bool:
    with tempfile.TemporaryDirectory() as folder:
        command = [sys.executable, "-c", PROGRAM, folder]
        syncs = subprocess.run(
            [*STRACE, *command, str(size)], check=True, capture_output=True, text=True
        ).stderr
        for file in Path(folder).rglob("*.val"):
            if file.name not in syncs:
                file.write_bytes(b"")
        length = int(subprocess.check_output([*command, "1"]))  # A miss gives one byte.
    print(f"stored {size} bytes with {syncs.count('-wal>')} syncs of the log, read {length} bytes")
    return length == size


if __name__ == "__main__":
    results = [survives(size) for size in (1_000, 100_000)]
    sys.exit(not all(results))
