"""A power loss undoes Chroma's last write, because Chroma keeps SQLite's default journal settings.

    pip install chromadb==0.5.7 && python chroma_journal.py      # needs strace

SQLite commits by removing its journal. If strace shows no later sync, the script restores the
journal from a hard link. sqlite_journal.sh shows that ext4 also restores it.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

PROGRAM = """
import chromadb, os, sys
os.chdir(sys.argv[1])
client = chromadb.PersistentClient(".", chromadb.Settings(anonymized_telemetry=False))
records = client.get_or_create_collection("test", embedding_function=None)
if sys.argv[2] == "add":
    records.add("1", [1.0])
    open("journal", "w").close()
    os.link("journal", "chroma.sqlite3-journal")
    records.add("2", [2.0])
print(records.get()["ids"], flush=True)
os._exit(0)
"""


def run(path: Path, statements: str, *wrapper: str) -> subprocess.CompletedProcess[str]:
    command = [*wrapper, sys.executable, "-c", PROGRAM, str(path), statements]
    return subprocess.run(command, check=False, capture_output=True, text=True)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        data = Path(folder)
        added = run(data, "add", "strace", "-f", "-e", "trace=/link(at)?$,fsync,fdatasync")
        added.check_returncode()
        print("after a kill:", run(data, "read").stdout.strip())
        last_write = added.stderr.rpartition('"journal"')[2]
        if "sync(" not in last_write.split("unlink", 1)[1]:
            (data / "journal").rename(data / "chroma.sqlite3-journal")
        read = run(data, "read")
        print("after a power loss:", read.stdout.strip() or read.stderr[-200:])
    sys.exit(read.stdout != added.stdout)
