"""Submits jobs to RQ. A job may fail, but it must end, and keep its outcome."""

from typing import Any

from redis import Redis
from rq import Queue
from rq.job import Job

import harness


class Jobs:
    def __init__(self, node: harness.Node) -> None:
        self.redis = Redis.from_url(f"redis://{node.address(6379)}?socket_timeout=5")
        self.queue = Queue(connection=self.redis)

    @harness.operation(job=harness.unique)
    def submit(self, key: str, job: int) -> None:
        self.redis.sadd(f"jobs:{key}", job)
        self.queue.enqueue("worker.work", job, job_id=str(job), result_ttl=-1)

    @harness.operation  # Rules cannot see the earlier results of a query.
    def outcomes(self, key: str) -> dict[str, str]:
        """The status of each job that has ended."""
        names = [name.decode() for name in self.redis.smembers(f"jobs:{key}")]
        jobs = filter(None, Job.fetch_many(names, self.redis))
        statuses = {job.id: job.get_status(refresh=False) for job in jobs}
        return {job: status for job, status in statuses.items() if status in ("finished", "failed")}

    def errors(self, job: str) -> list[str]:
        results = Job.fetch(job, self.redis).results()
        return [result.exc_string for result in results if result.exc_string]

    @harness.eventually
    def each_job_has_one_outcome(self, key: str, calls: Any) -> None:
        outcomes = self.outcomes(key)
        assert {str(call["job"]) for call in calls.acknowledged("submit")} <= set(outcomes)
        failed = set(self.queue.failed_job_registry.get_job_ids())
        for job, status in outcomes.items():
            assert (status == "failed") == (job in failed), f"{job}: {status}, {self.errors(job)}"
        for call in calls.acknowledged("outcomes"):
            for job, earlier in call.result.items():
                assert outcomes.get(job) == earlier, f"{job}: was {earlier}, {self.errors(job)}"
