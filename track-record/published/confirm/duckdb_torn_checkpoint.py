"""A DuckDB checkpoint overwrites a block of 256 KiB that the previous checkpoint still needs.

    pip install duckdb==2.0.1 && python duckdb_torn_checkpoint.py      # needs strace

strace kills DuckDB at the checkpoint's first sync of the data file. A power loss at this moment
can keep only a part of a write, so the script keeps the first 4 KiB of the first block and puts
the rest of that block back. The exit code is 1 if the committed rows can then not be read.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

LOST = slice(3 * 4096 + 4096, 3 * 4096 + 256 * 1024)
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
    synced = file.read_bytes()
    killer = "strace", "-f", "-P", str(file), "-e", "inject=fsync,fdatasync:signal=KILL"
    run(file, "CHECKPOINT", *killer)
    if fault == "power loss":
        content = bytearray(file.read_bytes())
        content[LOST] = synced[LOST]
        file.write_bytes(content)
    read = run(file, "SELECT v FROM t ORDER BY v")
    return read.stdout.strip() or read.stderr.splitlines()[-1]


if __name__ == "__main__":
    for crash in ("kill", "power loss"):
        with tempfile.TemporaryDirectory() as folder:
            rows = rows_after(crash, Path(folder, "test.db"))
        print(f"after a {crash}:", rows)
    sys.exit(rows != "[(1,), (2,)]")
