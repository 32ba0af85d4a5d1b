"""Ladybug loses commits, or does not open again, after one fault in a checkpoint.

    pip install ladybug==0.18.3 && python ladybug_checkpoint.py      # needs strace

strace injects the fault. Every process ends without closing the database, as after a kill.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

PROGRAM = """
import ladybug, os, sys
db = ladybug.Database(sys.argv[1], buffer_pool_size=1 << 28, max_db_size=1 << 32)
connection = ladybug.Connection(db)
print([connection.execute(it).get_all() for it in sys.argv[2].split(";")][-1], flush=True)
os._exit(0)
"""
READ = "MATCH (it:T) RETURN it.v ORDER BY it.v"
FAULTS = (
    ("test.shadow", "getpid:signal=KILL"),  # This control injects nothing.
    ("test.shadow", "pwrite64,write:signal=KILL"),
    ("test.wal.checkpoint", "unlink,unlinkat:signal=KILL"),
    ("test", "fsync,fdatasync:error=EIO"),
)


def run(path: Path, statements: str, *wrapper: str) -> str:
    """Returns the result of the last statement, or the error."""
    command = [*wrapper, sys.executable, "-c", PROGRAM, str(path), statements]
    ended = subprocess.run(command, check=False, capture_output=True, text=True)
    return ended.stdout.strip() or f"exit code {ended.returncode}, {ended.stderr[-300:].strip()}"


if __name__ == "__main__":
    results = []
    for name, fault in FAULTS:
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder, "test")
            run(file, "CREATE NODE TABLE T (v INT64 PRIMARY KEY); CREATE (:T {v: 1}); CHECKPOINT")
            strace = "strace", "-f", "-P", str(Path(folder, name)), "-e", f"inject={fault}"
            run(file, "CREATE (:T {v: 2}); CHECKPOINT", *strace)
            results += [run(file, READ), run(file, READ)]
            sys.stdout.write(f"{fault} on {name}, the next two starts read {results[-2:]}\n")
    sys.exit(int(set(results) != {"[[1], [2]]"}))
