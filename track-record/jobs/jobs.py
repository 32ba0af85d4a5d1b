import os
from xmlrpc.client import ServerProxy

import harness


class Jobs:
    def __init__(self, node):
        self.api = ServerProxy(f"http://{node.address(8000)}")

    @harness.operation(job=harness.unique, retry=True)
    def submit(self, key, job):
        self.api.submit(key, job)

    @harness.eventually
    def each_job_runs(self, key, calls):
        finished = self.api.finished(key)
        assert {call["job"] for call in calls.acknowledged("submit")} <= set(finished)
        if os.environ["LIBRARY"] == "dbos":  # The others may run a job twice.
            assert len(finished) == len(set(finished))
