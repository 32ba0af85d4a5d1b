"""A client that cannot reach its server learns where the server listens."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path
from typing import Any

import pytest

from harness.core.cluster import Provision, ServerSpec
from harness.core.errors import NodeFailure
from harness.engine import wrong_ports
from harness.engine.set_up import start
from harness.runs.plan import plugins
from tests.cli.commands import need

pytestmark = pytest.mark.netns


@pytest.mark.parametrize(
    ("host", "port", "log", "advice"),
    [
        ("0.0.0.0", 8001, "ready", "Check the port in the client"),
        ("0.0.0.0", 8001, "FATAL: no API", "n1 logged “FATAL: no API”"),
        ("127.0.0.1", 8000, "ready", "Let the server"),
    ],
)
def test_both_addresses_are_named(tmp_path: Path, monkeypatch, host, port, log, advice) -> None:
    notes: asyncio.Queue[str] = asyncio.Queue()
    words = f":8000, but the server listens only on {host}:{port}. {advice}"

    class Target:
        def server(self, _: object) -> ServerSpec:
            program = f"import socket; socket.create_server({(host, port)}).accept()"
            return ServerSpec((sys.executable, "-Su", "-c", f"print({log!r}); {program}"))

        async def await_ready(self, cluster: Any, limit_s: float) -> None:
            cluster.address("n1", 8000)
            assert words in await asyncio.wait_for(notes.get(), limit_s)
            raise NodeFailure("the cluster is not ready")

    async def test(target: Any) -> None:
        request = Provision("ports", ("n1",), tmp_path)
        async with plugins.runtime("netns").provision(request) as cluster:
            with pytest.raises(NodeFailure, match=f"^the client calls n1 at .*{words}"):
                await start(cluster, target, 60, notes.put_nowait)

    need("netns")
    monkeypatch.setattr(wrong_ports, "NOTE_S", 0.05)
    asyncio.run(test(Target()))
