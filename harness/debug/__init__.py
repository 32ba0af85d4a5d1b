"""Examines a failed run: replays, shrinks and bisects it."""

CALLS_CLIENTS = True
"""The stack of a stuck client is shown without the frames of this package."""
