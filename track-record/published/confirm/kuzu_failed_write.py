"""After a write to its log has failed, Kuzu 0.11.3 acknowledges commits that it cannot recover.

    pip install kuzu==0.11.3 && python kuzu_failed_write.py

A limit on the size of files stands for a disk that is full for a moment.
"""

import os
import resource
import tempfile
from pathlib import Path

import kuzu


def connect(path: str) -> kuzu.Connection:
    return kuzu.Connection(kuzu.Database(path, buffer_pool_size=1 << 28, max_db_size=1 << 32))


def write_and_crash(path: str) -> None:
    db, acknowledged = connect(path), []
    db.execute("CREATE NODE TABLE Item (id SERIAL PRIMARY KEY, v INT64)")
    for value in range(6):
        limit = Path(f"{path}.wal").stat().st_size + 10 if value == 2 else resource.RLIM_INFINITY
        resource.setrlimit(resource.RLIMIT_FSIZE, (limit, resource.RLIM_INFINITY))
        try:
            db.execute("CREATE (:Item {v: $v})", {"v": value})
        except RuntimeError:
            continue
        acknowledged.append(value)
    print("acknowledged:", acknowledged, flush=True)
    os._exit(0)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        if os.fork() == 0:
            write_and_crash(f"{folder}/test")
        os.wait()
        print("recovered:", connect(f"{folder}/test").execute("MATCH (i) RETURN i.v").get_all())
