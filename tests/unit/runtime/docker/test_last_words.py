"""Tests that a container that ends at its start is quoted. The engine is false."""

from __future__ import annotations

import asyncio
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from harness.core.cluster import ServerSpec
from harness.core.errors import NodeFailure
from harness.runtime.docker.compose_project import ComposeProvisioner
from harness.runtime.docker.engine import SERVICE, ContainerStatus
from harness.runtime.docker.external import ExternalProcesses

PANIC = b"starting\npanic: no peer called n2\n\ngoroutine 1 [running]:\nmain.main()\n"


def engine_with(**exit_codes: int) -> Mock:
    def inspect(name: str) -> ContainerStatus:
        return ContainerStatus(name, name, "exited", 0, {}, "unhealthy", exit_codes[name], {})

    containers = [Mock(id=name, labels={SERVICE: name}) for name in exit_codes]
    return Mock(inspect=inspect, containers=lambda _: containers, log=lambda *_, **__: PANIC)


def test_a_node_with_a_health_check_is_quoted_at_once(tmp_path: Path) -> None:
    (tmp_path / "a").mkdir()
    processes = ExternalProcesses(engine_with(a=2), AsyncMock(), {"a": "a"}, tmp_path, (), Mock())
    with pytest.raises(NodeFailure, match=r"exit code 2 .*“panic: no peer called n2"):
        asyncio.run(processes.launch("a", ServerSpec(())))


def test_another_service_that_has_failed_is_quoted() -> None:
    engine, request = engine_with(a=0, init=1, job=0), Mock(nodes=("a",))
    provisioner = ComposeProvisioner(engine, request, "", print, publish=False)
    words = str(asyncio.run(provisioner.explain(NodeFailure("a does not serve"))))
    assert "init ended with exit code 1 and the message “panic" in words and "job" not in words
