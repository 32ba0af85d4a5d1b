"""A kill while DuckDB creates its file can leave a database that never opens.

    pip install duckdb==2.0.1 && python duckdb_first_start.py      # needs strace

After a kill before a header's write, DuckDB rejects its own file. After a kill before the sync, the
next process commits without syncing this file, so the script empties it as a power loss can.
The first two cases are controls.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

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
    calls = "pwrite64" if fault == "early kill" else "fsync,fdatasync"
    strace = "strace", "-f", "-P", str(file), "-e", f"trace={calls}"
    killer = ("-e", f"inject={calls}:signal=KILL") if "kill" in fault else ()
    first = run(file, "SELECT 1", *strace, *killer)
    second = run(file, "CREATE TABLE t (v INT); INSERT INTO t VALUES (1)", *strace)
    if second.returncode == 0 and " = 0" not in first.stderr + second.stderr and "power" in fault:
        file.write_bytes(b"")
    read = run(file, "SELECT v FROM t")
    return read.stdout.strip() or f"exit code {read.returncode}, {read.stderr[-160:].strip()}"


if __name__ == "__main__":
    results = []
    for case in ("kill", "power loss", "kill and power loss", "early kill"):
        with tempfile.TemporaryDirectory() as folder:
            results.append(rows_after(case, Path(folder, "test.db")))
        print(f"{case}:", results[-1])
    sys.exit(set(results) != {"[(1,)]"})
