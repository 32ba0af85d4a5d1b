"""Kuzu 0.8.2, which keeps a database in a folder, does not open again after one crash.

    pip install kuzu==0.8.2 && python kuzu_folder.py      # needs strace

strace kills the first checkpoint after it has written to an index. In the other case, strace shows
that the catalog is not synced, so the script empties it as a power loss can.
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


def run(path: Path, statements: str, *wrapper: str) -> subprocess.CompletedProcess[str]:
    command = [*wrapper, sys.executable, "-c", PROGRAM, str(path), statements]
    return subprocess.run(command, check=False, capture_output=True, text=True)


def rows_after(fault: str, path: Path) -> str:
    catalog = path / "catalog.kz"
    statements = "CREATE NODE TABLE T (v INT64 PRIMARY KEY); CREATE (:T {v: 1})"
    first = run(path, statements, "strace", "-f", "-P", str(catalog))
    first.check_returncode()
    if fault == "power loss" and "sync(" not in first.stderr:
        catalog.write_bytes(b"")
    if fault == "kill":
        strace = "strace", "-f", "-P", str(path / "n-0.hindex")
        run(path, "CHECKPOINT", *strace, "-e", "inject=pwrite64:signal=KILL:when=2")
    read = run(path, "MATCH (t:T) RETURN t.v", "timeout", "--verbose", "10")
    return read.stdout.strip() or f"exit code {read.returncode}, {read.stderr[-160:].strip()}"


if __name__ == "__main__":
    results = []
    for case in ("control", "kill", "power loss"):
        with tempfile.TemporaryDirectory() as folder:
            results.append(rows_after(case, Path(folder, "test")))
        print(f"{case}:", results[-1])
    sys.exit(set(results) != {"[1]"})
