"""After a failed put(), persist-queue 0.4.0 delivers the failed item and withholds the newest.

The failed record stays in the file's buffer, and the next put() writes it. The queue does not
count this record, so get() is one item behind.

Run ``python3 persist_queue_failed_write.py``. The exit code is 0 if the bug shows.
"""

import resource
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import persistqueue  # type: ignore[import-not-found]


def delivered() -> list[str]:
    with TemporaryDirectory() as folder:
        queue = persistqueue.Queue(f"{folder}/queue", tempdir=folder)
        queue.put("first")
        # A limit on the size of files cuts the write, as a full disk can.
        limits = resource.getrlimit(resource.RLIMIT_FSIZE)
        size = Path(folder, "queue/q00000").stat().st_size
        resource.setrlimit(resource.RLIMIT_FSIZE, (size + 8, limits[1]))
        try:
            queue.put("failed")
        except OSError:
            pass
        else:
            raise AssertionError("The limit did not make put() fail.")
        finally:
            resource.setrlimit(resource.RLIMIT_FSIZE, limits)
        queue.put("last")
        queue = persistqueue.Queue(f"{folder}/queue", tempdir=folder)
        items = [queue.get_nowait() for _ in range(queue.qsize())]
    print(f"acknowledged ['first', 'last'], delivered {items}")
    return items


if __name__ == "__main__":
    sys.exit(delivered() != ["first", "failed"])
