"""TileDB acknowledges a write without syncing its commit file, so a power loss can undo it.

    pip install tiledb==0.24.0 'numpy<2' && python tiledb_unsynced_commit.py      # needs strace

TileDB syncs a fragment, and then commits it by creating an empty file with O_SYNC. That flag covers
only writes. If strace sees no sync after the creation, the script removes the file, as a power loss
can. The exit code is 1 if the acknowledged cell is then missing.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

WRITE = """
domain = tiledb.Domain(tiledb.Dim("k", (0, 9), 10, dtype=int))
tiledb.Array.create(uri, tiledb.ArraySchema(domain, [tiledb.Attr("v", dtype=int)], sparse=True))
with tiledb.open(uri, "w") as array:
    array[[1]] = [7]
"""
READ = "print(tiledb.open(uri)[:]['v'].tolist())"
STRACE = "strace", "-fy", "-e", "trace=openat,fsync,fdatasync,syncfs,sync"


def run(array: Path, program: str, *wrapper: str) -> subprocess.CompletedProcess[str]:
    source = f"import sys, tiledb; uri = sys.argv[1]\n{program}"
    command = [*wrapper, sys.executable, "-c", source, str(array)]
    return subprocess.run(command, check=True, capture_output=True, text=True)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "array")
        write = run(path, WRITE + READ, *STRACE)
        (commit,) = path.glob("__commits/*.wrt")
        before, after = (
            trace.count("sync(") + trace.count("syncfs(")
            for trace in write.stderr.split(commit.name, 1)
        )
        print(f"syncs: {before} before the commit file is created, {after} after it")
        if not after:
            commit.unlink()
        cells = run(path, READ).stdout.strip()
    print(f"cells: {write.stdout.strip()} before the power loss, {cells} after it")
    sys.exit(cells != "[7]")
