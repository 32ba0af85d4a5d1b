"""Kuzu's recovery of an interrupted checkpoint survives neither a kill nor a later power loss.

    pip install kuzu==0.11.3 && python kuzu_recovery.py      # needs strace

The recovery removes the shadow file before the log that needs it, so strace kills it in between.
It also does not sync the pages that it replays, so the script undoes them as a power loss can.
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


def rows_after(fault: str, file: Path) -> str:
    run(file, "CREATE NODE TABLE T (v INT64 PRIMARY KEY); CREATE (:T {v: 1}); CHECKPOINT")
    run(file, "CREATE (:T {v: 2})").check_returncode()
    killer = "strace", "-f", "-P", f"{file}.wal", "-e"
    # The checkpoint's thread syncs the shadow file first, and then the log.
    run(file, "CHECKPOINT", *killer, "inject=fdatasync:signal=KILL:when=2", "-P", f"{file}.shadow")
    before_replay = file.read_bytes()
    if fault == "kill":
        run(file, "RETURN 1", *killer, "inject=unlink,unlinkat:signal=KILL")
    else:
        recovery = run(file, "CREATE (:T {v: 3})", "strace", "-f", "-P", str(file))
        recovery.check_returncode()
        if fault == "power loss" and "sync(" not in recovery.stderr:
            file.write_bytes(before_replay)
    read = run(file, "MATCH (t:T) WHERE t.v < 3 RETURN t.v ORDER BY t.v")
    return read.stdout.strip() or f"exit code {read.returncode}, {read.stderr[-160:].strip()}"


if __name__ == "__main__":
    results = []
    for case in ("control", "kill", "power loss"):
        with tempfile.TemporaryDirectory() as folder:
            results.append(rows_after(case, Path(folder, "test")))
        print(f"{case}:", results[-1])
    sys.exit(set(results) != {"[1, 2]"})
