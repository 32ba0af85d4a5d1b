"""Runs a SAQ worker that sweeps every second: worker.py STORE."""

import asyncio
import logging
import sys
from typing import Any

from saq import Queue, Worker


async def work(_context: dict[str, Any], *, number: int) -> int:
    """The job."""
    await asyncio.sleep(0.05)
    return number


async def main(store: str) -> None:
    """Takes jobs until the worker is stopped."""
    queue = Queue.from_url(f"redis://{store}")
    await Worker(queue, [work], timers={"sweep": 1}).start()


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    asyncio.run(main(sys.argv[1]))
