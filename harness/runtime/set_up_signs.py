"""Stores what the agent has seen of mistakes in the set-up."""

import json
from contextlib import suppress
from pathlib import Path

from harness.core.cluster.set_up_signs import SIGNS
from harness.core.errors import EnvironmentFailure
from harness.runtime.transport import Agent


async def save_signs(agent: Agent, homes: Path) -> None:
    """Does nothing if the agent has ended."""
    with suppress(EnvironmentFailure, OSError):
        signs = await agent.request("set_up_signs")
        if any(signs.values()):
            (homes / SIGNS).write_text(json.dumps(signs), "utf-8")
