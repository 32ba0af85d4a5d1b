"""Examines a failed run: replays, shrinks and bisects it."""
