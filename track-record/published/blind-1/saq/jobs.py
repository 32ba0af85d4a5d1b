"""Submits jobs to SAQ. A job may be aborted, but it must end, and keep its outcome."""

import asyncio
from typing import Any

from saq import Queue
from saq.job import TERMINAL_STATUSES, Status

import harness


class Jobs:
    def __init__(self, node: harness.Node) -> None:
        self.runner = asyncio.Runner()
        self.run = self.runner.run
        self.queue = Queue.from_url(f"redis://{node.address(6379)}?socket_timeout=5")

    def close(self) -> None:
        self.run(self.queue.redis.connection_pool.disconnect())
        self.runner.close()

    @harness.operation(job=harness.unique)
    def submit(self, key: str, job: int) -> None:
        self.run(self.queue.redis.sadd(f"jobs:{key}", job))
        # With ttl=0, SAQ keeps the outcome forever.
        self.run(self.queue.enqueue("work", key=str(job), number=job, timeout=20, ttl=0))

    @harness.operation  # Rules cannot see the earlier results of a query.
    def outcomes(self, key: str) -> dict[str, list[Any]]:
        """The status, result and error of each job that has ended."""
        names = self.run(self.queue.redis.smembers(f"jobs:{key}"))
        jobs = [self.run(self.queue.job(name.decode())) for name in names]
        ended = [job for job in jobs if job and job.status in TERMINAL_STATUSES]
        return {job.key: [Status(job.status).value, job.result, job.error] for job in ended}

    @harness.eventually
    def each_job_has_one_outcome(self, key: str, calls: Any) -> None:
        outcomes = self.outcomes(key)
        assert {str(call["job"]) for call in calls.acknowledged("submit")} <= set(outcomes)
        for job, (status, result, _) in outcomes.items():
            assert status != "complete" or result == int(job)
        for call in calls.acknowledged("outcomes"):
            for job, earlier in call.result.items():
                assert outcomes.get(job) == earlier, f"{job}: {earlier}, then {outcomes.get(job)}"
