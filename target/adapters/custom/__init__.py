"""The user's own system, and the clients that users write."""

CALLS_CLIENTS = True
"""The stack of a stuck client is shown without the frames of this package."""
