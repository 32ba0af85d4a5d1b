"""Keeps the start of a client program out of the time of its calls."""

from harness.core.protocols import Client


async def await_started(client: Client) -> None:
    """Waits until a client can send a call at once, if it has a method with this name."""
    if wait := getattr(client, "await_started", None):
        await wait()
