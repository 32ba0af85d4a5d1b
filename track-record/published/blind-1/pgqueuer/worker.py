"""Runs a PGQueuer worker with short times for the redelivery: worker.py STORE."""

import asyncio
import sys
from contextlib import suppress
from datetime import timedelta

import psycopg
from pgqueuer.db import PsycopgDriver
from pgqueuer.models import Job
from pgqueuer.qm import QueueManager


async def main(store: str) -> None:
    """Takes jobs until the worker is stopped."""

    async def connect() -> psycopg.AsyncConnection:
        url = f"postgresql://postgres@{store}?client_encoding=utf8&connect_timeout=5"
        return await psycopg.AsyncConnection.connect(url, autocommit=True)

    manager = QueueManager(PsycopgDriver(await connect()))

    @manager.entrypoint("work", retry_timer=timedelta(seconds=3), concurrency_limit=10)
    async def work(job: Job) -> None:
        """Never raises, so only the library can lose the job."""
        while True:
            await asyncio.sleep(0.05)
            with suppress(psycopg.Error):
                async with await connect() as db:
                    row = job.payload.decode().split()
                    await db.execute("INSERT INTO finished VALUES (%s, %s)", row)
                    return

    await manager.run(dequeue_timeout=timedelta(seconds=1), shutdown_on_listener_failure=True)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
