"""The reasons that Kubernetes gives for the end of a container."""

from __future__ import annotations

import pytest

from harness.runtime.remote.kubernetes.endings import reason_in
from tests.unit.runtime.kubernetes.members import member

ENDED = {"terminated": {"reason": "OOMKilled", "exitCode": 137, "startedAt": "2025-01-02"}}


@pytest.mark.parametrize(
    ("container", "when", "words"),
    [
        ("db", "2025-01-03", "failed liveness probe"),
        ("db", "2025-01-01", "OOMKilled"),
        ("sidecar", "2025-01-03", "OOMKilled"),
    ],
)
def test_only_a_kill_of_this_container_counts(container: str, when: str, words: str) -> None:
    event = {
        "reason": "Killing",
        "message": "failed liveness probe",
        "lastTimestamp": when,
        "involvedObject": {"fieldPath": f"spec.containers{{{container}}}"},
    }
    assert reason_in(member(ENDED), [event]) == f"{words}, exit code 137"


def test_an_eviction_is_told_from_a_deletion() -> None:
    evicted = member(ENDED)
    evicted.pod["status"] |= {"reason": "Evicted", "message": "The node was low on memory. "}
    assert reason_in(evicted, []) == "The node was low on memory"
    assert reason_in(evicted.vanished(), []) == "the Pod was deleted"
