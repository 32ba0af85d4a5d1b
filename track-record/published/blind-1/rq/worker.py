"""Runs an RQ worker with short intervals for its maintenance: worker.py STORE."""

import sys
import time

from redis import Redis
from rq import Queue, Worker


def work(number: int) -> int:
    """The job."""
    time.sleep(0.05)
    return number


class ShortLock(Queue):
    """A worker that dies during the maintenance would otherwise block it for 15 minutes."""

    def acquire_maintenance_lock(self) -> bool:
        return bool(self.connection.set(self.registry_cleaning_key, 1, nx=True, ex=10))


if __name__ == "__main__":
    Worker(
        ["default"],
        connection=Redis(sys.argv[1]),
        queue_class=ShortLock,
        default_worker_ttl=20,
        maintenance_interval=1,
        job_monitoring_interval=1,
    ).work()
