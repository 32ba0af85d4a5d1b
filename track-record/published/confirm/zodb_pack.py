"""ZODB silently starts with an empty database after a crash during or soon after a pack.

    pip install ZODB==5.6.0 && python zodb_pack.py      # needs strace

A pack renames Data.fs to Data.fs.old, and then Data.fs.pack to Data.fs. strace kills ZODB between
the two renames. In another case the pack completes. If strace saw no sync, the script then empties
the new file, as a power loss can. In both cases Data.fs.old keeps the data until the next pack.
The exit code is 1 if the committed value is missing.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

WRITE = """
for value in (1, 2):
    with db.transaction() as connection:
        connection.root()["value"] = value
"""
READ = "print(db.open().root().get('value'))"


def run(file: Path, program: str, *wrapper: str) -> subprocess.CompletedProcess[str]:
    source = f"import sys, ZODB; db = ZODB.DB(sys.argv[1])\n{program}\ndb.close()"
    command = [*wrapper, sys.executable, "-c", source, str(file)]
    return subprocess.run(command, check=False, capture_output=True, text=True)


def value_after(fault: str, file: Path) -> str:
    run(file, WRITE).check_returncode()
    if fault == "a kill":
        run(file, "db.pack()", "strace", "-P", f"{file}.pack", "-e", "inject=/^rename:signal=KILL")
    else:
        pack = run(file, "db.pack()", "strace", "-f", "-e", "trace=/sync")
        pack.check_returncode()
        is_replaced = Path(f"{file}.old").exists()
        if fault == "a power loss" and is_replaced and "sync" not in pack.stderr:
            file.write_bytes(b"")
    read = run(file, READ)
    read.check_returncode()
    return read.stdout.strip()


if __name__ == "__main__":
    values = []
    for case in ("no fault", "a kill", "a power loss"):
        with tempfile.TemporaryDirectory() as folder:
            values.append(value_after(case, Path(folder, "Data.fs")))
        print(f"after a pack with {case}: {values[-1]}")
    sys.exit(set(values) != {"2"})
