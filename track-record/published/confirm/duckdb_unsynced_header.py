"""DuckDB's recovery removes the log without syncing the header of an interrupted checkpoint.

    pip install duckdb==2.0.1 && python duckdb_unsynced_header.py      # needs strace

strace kills DuckDB before it syncs a checkpoint's header. The next process trusts this header,
removes the log and commits a row. If it does not sync the data file, a power loss can undo the
header, so the script puts the old one back. The exit code is 1 if committed rows are then missing.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

HEADERS = 3 * 4096
PROGRAM = """
import duckdb, os, sys
db = duckdb.connect(sys.argv[1])
print([db.execute(statement).fetchall() for statement in sys.argv[2].split(";")][-1], flush=True)
os._exit(0)
"""


def run(path: Path, statements: str, *wrapper: str) -> subprocess.CompletedProcess[str]:
    command = [*wrapper, sys.executable, "-c", PROGRAM, str(path), statements]
    return subprocess.run(command, check=False, capture_output=True, text=True)


def rows_after(fault: str, file: Path) -> str:
    run(file, "CREATE TABLE t (v INT); INSERT INTO t VALUES (1); CHECKPOINT").check_returncode()
    run(file, "INSERT INTO t VALUES (2)").check_returncode()
    synced = file.read_bytes()[:HEADERS]
    strace = "strace", "-f", "-P", str(file), "-e", "trace=fsync,fdatasync"
    run(file, "CHECKPOINT", *strace, "-e", "inject=fsync,fdatasync:signal=KILL:when=2")
    recovery = run(file, "INSERT INTO t VALUES (3)", *strace)
    recovery.check_returncode()
    if fault == "power loss" and "sync(" not in recovery.stderr:
        file.write_bytes(synced + file.read_bytes()[HEADERS:])
    read = run(file, "SELECT v FROM t ORDER BY v")
    return read.stdout.strip() or read.stderr[-200:]


if __name__ == "__main__":
    for second_fault in ("kill", "power loss"):
        with tempfile.TemporaryDirectory() as folder:
            rows = rows_after(second_fault, Path(folder, "test.db"))
        print(f"after a kill and a {second_fault}:", rows)
    sys.exit(rows != "[(1,), (2,), (3,)]")
