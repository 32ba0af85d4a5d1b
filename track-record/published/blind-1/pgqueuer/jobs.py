"""Submits jobs to PGQueuer. Each job must run at least once."""

from typing import Any

import psycopg
from pgqueuer.db import SyncPsycopgDriver
from pgqueuer.qb import QueryBuilderEnvironment
from pgqueuer.queries import SyncQueries

import harness


class Jobs:
    def __init__(self, node: harness.Node) -> None:
        url = f"postgresql://postgres@{node.address(5432)}?client_encoding=utf8&connect_timeout=5"
        self.db = psycopg.connect(url, autocommit=True)
        self.queue = SyncQueries(SyncPsycopgDriver(self.db))

    def set_up_cluster(self) -> None:
        with self.db.transaction():
            if self.db.execute("SELECT to_regclass('finished')").fetchone() == (None,):
                self.db.execute(QueryBuilderEnvironment().build_install_query())
                self.db.execute("CREATE TABLE finished (key text, job bigint)")

    @harness.operation(job=harness.unique, retry=True)
    def submit(self, key: str, job: int) -> None:
        self.queue.enqueue("work", f"{key} {job}".encode())

    @harness.query
    def finished(self, key: str) -> list[int]:
        return [job for (job,) in self.db.execute("SELECT job FROM finished WHERE key = %s", [key])]

    @harness.eventually
    def each_job_runs(self, key: str, calls: Any) -> None:
        assert {call["job"] for call in calls.acknowledged("submit")} <= set(self.finished(key))
