"""Kuzu 0.8.2, which keeps a database in a folder, does not open again after one crash.

    pip install kuzu==0.8.2 && python kuzu_folder.py      # needs strace

strace kills Kuzu at an operation on the case's file. For a power loss, strace shows that the file
is never synced, so the script empties it as a power loss can.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

PROGRAM = """
import kuzu, os, sys
db = kuzu.Connection(kuzu.Database(sys.argv[1], buffer_pool_size=1 << 28, max_db_size=1 << 32))
result = [db.execute(statement) for statement in sys.argv[2].split(";")][-1]
print([result.get_next()[0] for _ in iter(result.has_next, False)], flush=True)
os._exit(0)
"""
FILL = "CREATE NODE TABLE T (v INT64 PRIMARY KEY); CREATE (:T {v: 1}), (:T {v: 2})"
CASES = (
    ("control", "catalog.kz"),
    ("kill", "n-0.hindex"),
    ("kill at the first start", "catalog.kz"),
    ("kill after the checkpoint record", ".wal"),
    ("power loss", "catalog.kz"),
    ("power loss", "metadata.kz"),
    ("power loss", "data.kz"),
)


def run(path: Path, statements: str, *wrapper: str) -> subprocess.CompletedProcess[str]:
    command = [*wrapper, sys.executable, "-c", PROGRAM, str(path), statements]
    return subprocess.run(command, check=False, capture_output=True, text=True)


def rows_after(fault: str, name: str, path: Path) -> str:
    strace = "strace", "-f", "-P", str(path / name)
    if fault == "kill at the first start":
        run(path, "RETURN 1", *strace, "-e", "inject=pwrite64:signal=KILL")
    if fault == "kill":
        run(path, FILL).check_returncode()
        run(path, "CHECKPOINT", *strace, "-e", "inject=pwrite64:signal=KILL:when=2")
    else:
        first = run(path, f"{FILL}; CHECKPOINT; CREATE (:T {{v: 3}})", *strace)
        if fault == "power loss" and "sync(" not in first.stderr:
            (path / name).write_bytes(b"")
    if fault == "kill after the checkpoint record":
        run(path, "CHECKPOINT", *strace, "-e", "inject=fsync,fdatasync:signal=KILL")
    read = run(path, "MATCH (t:T) WHERE t.v < 3 RETURN t.v", "timeout", "--verbose", "10")
    return read.stdout.strip() or f"exit code {read.returncode}, {read.stderr[-160:].strip()}"


if __name__ == "__main__":
    results = []
    for case in CASES:
        with tempfile.TemporaryDirectory() as folder:
            results.append(rows_after(*case, Path(folder, "test")))
        print(*case, results[-1], sep=": ")
    sys.exit(set(results) != {"[1, 2]"})
