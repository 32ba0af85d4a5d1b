"""Turso syncs a database's first page only in the process that wrote it.

    pip install pyturso==0.8.4 && python turso_first_page.py      # needs strace

strace kills Turso before this sync, and the next process commits a row. If no sync of the data file
has succeeded, the script empties it as a power loss can. The first two cases are controls.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

PROGRAM = """
import os, sys, turso
db = turso.connect(sys.argv[1], isolation_level=None)
print([db.execute(statement).fetchall() for statement in sys.argv[2].split(";")][-1], flush=True)
os._exit(0)
"""


def run(path: Path, statements: str, *wrapper: str) -> subprocess.CompletedProcess[str]:
    command = [*wrapper, sys.executable, "-c", PROGRAM, str(path), statements]
    return subprocess.run(command, check=False, capture_output=True, text=True)


def rows_after(fault: str, file: Path) -> str:
    strace = "strace", "-f", "-P", str(file), "-e", "trace=fsync,fdatasync"
    killer = ("-e", "inject=fsync,fdatasync:signal=KILL") if "kill" in fault else ()
    first = run(file, "CREATE TABLE other (v INT)", *strace, *killer)
    second = run(file, "CREATE TABLE t (v INT); INSERT INTO t VALUES (1)", *strace)
    if second.returncode == 0 and " = 0" not in first.stderr + second.stderr and "power" in fault:
        file.write_bytes(b"")
    read = run(file, "SELECT v FROM t")
    return read.stdout.strip() or f"exit code {read.returncode}, {read.stderr[-160:].strip()}"


if __name__ == "__main__":
    results = []
    for case in ("kill", "power loss", "kill and power loss"):
        with tempfile.TemporaryDirectory() as folder:
            results.append(rows_after(case, Path(folder, "test.db")))
        print(f"{case}:", results[-1])
    sys.exit(set(results) != {"[(1,)]"})
