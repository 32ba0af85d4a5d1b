"""Small replicated services. Each is correct, and has one bug if it gets ``--bug``.

    harness run --server 'python3 tests/services/job_queue.py {address} {peers:7000} {data} --bug'
        --client tests/services/clients.py:JobQueue --workload job-queue --nodes 3

Followers refuse all calls, and talk to each other only during an election.
"""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

HERE = Path(__file__).parent

SERVICES = {
    "job_queue": ("JobQueue", "job-queue"),
    "store": ("Store", "register"),
    "registers": ("Store", "register"),
    "polite_followers": ("Store", "register"),
    "ids": ("Ids", "unique-ids"),
}
"""The name of each service → its client class and its workload."""


def options(name: str, *, bug: bool) -> dict[str, Any]:
    """The options of ``harness.run`` for a service."""
    client, workload = SERVICES[name]
    server = f"{sys.executable} {HERE / name}.py {{address}} {{peers:7000}} {{data}}"
    return {
        "server": f"{server} --bug" if bug else server,
        "client": f"{HERE}/clients.py:{client}",
        "workload": workload,
        "runtime": "netns",
        "nodes": 3,
    }
