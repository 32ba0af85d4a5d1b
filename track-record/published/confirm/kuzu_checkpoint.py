"""Kuzu 0.11.3 logs a checkpoint as complete before it has synced the checkpoint's new pages.

    pip install kuzu==0.11.3 && python kuzu_checkpoint.py      # needs strace

strace kills Kuzu at its first sync of the data file. A power loss at this moment can leave the
file as it was before, so the script puts the old content back. The rows 1 and 2 then read as 1, 1.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

PROGRAM = """
import kuzu, os, sys
db = kuzu.Connection(kuzu.Database(sys.argv[1], buffer_pool_size=1 << 28, max_db_size=1 << 32))
print([db.execute(it).get_all() for it in sys.argv[2].split(";")][-1], flush=True)
os._exit(0)
"""


def run(path: Path, statements: str, *wrapper: str) -> str:
    command = [*wrapper, sys.executable, "-c", PROGRAM, str(path), statements]
    ended = subprocess.run(command, check=False, capture_output=True, text=True)
    return f"exit code {ended.returncode}, {ended.stdout.strip() or ended.stderr[-200:]}"


if __name__ == "__main__":
    for fault in ("kill", "power loss"):
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder, "test")
            run(file, "CREATE NODE TABLE T (v INT64 PRIMARY KEY); CREATE (:T {v: 1}); CHECKPOINT")
            synced = file.read_bytes()
            killer = "strace", "-f", "-P", str(file), "-e", "inject=fsync,fdatasync:signal=KILL"
            run(file, "CREATE (:T {v: 2}); CHECKPOINT", *killer)
            if fault == "power loss":
                file.write_bytes(synced)
            print(f"after a {fault}:", run(file, "MATCH (it:T) RETURN it.v"))
