"""Members of a fake StatefulSet."""

from __future__ import annotations

from typing import Any

from harness.runtime.remote.kubernetes.members import Member


def member(state: dict[str, Any], **spec: Any) -> Member:
    return Member(
        {
            "metadata": {"name": "db-0", "labels": {"controller-revision-hash": "1"}},
            "spec": {"containers": [{"name": "db"}], **spec},
            "status": {"containerStatuses": [{"name": "db", "state": state}]},
        },
        "db",
    )
