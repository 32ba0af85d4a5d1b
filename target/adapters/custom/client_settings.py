"""Asks a user's client, which is a class or a program, what it asks of the system."""

from __future__ import annotations

import json

from harness.core.operations import Completion, Outcome
from harness.core.results.settings import ADVICE, LIMIT_S, Settings, has_settings
from harness.target.adapters.custom.client_node import Node
from harness.target.adapters.custom.client_thread import ClientThread
from harness.target.adapters.custom.user_client import Instance

PROGRAM_S = 0.8 * LIMIT_S
"""The time limit for a program, which need not answer."""


async def settings_of_class(kind: type, node: Node) -> Settings:
    """Calls ``settings()`` of a new object of the class, which makes no other calls."""
    if not has_settings(kind):
        return Settings(advice=ADVICE.format("client"))
    client, thread = Instance(kind, node), ClientThread(node)
    try:
        await client.make()
        # Also in a class with coroutines, an ordinary method must not block the other clients.
        answer = await client.ask_in(thread, "settings")
        found: Settings = await thread.run(Settings.of, answer)
        return found
    finally:
        thread.end()
        await client.close()


def settings_of_program(done: Completion) -> Settings:
    """The settings in a program's answer to the request ``settings``."""
    if (answer := _object_in(done)) is not None:
        return Settings.of(answer)
    return Settings(advice='Let the client answer {"f": "settings"} with {"ok": {NAME: VALUE}}.')


def takes_text(done: Completion) -> bool:
    """Whether this answer says that the program stores texts as well as numbers."""
    return (_object_in(done) or {}).get("value_type") == "text"


def _object_in(done: Completion) -> dict[str, object] | None:
    """A program that does not know the request may treat it as a read. So only an object counts."""
    answer = json.loads(str(done.value)) if done.outcome is Outcome.OK else None
    return answer if isinstance(answer, dict) else None
