"""Examines a failed run: replays, shrinks, explains and bisects it."""
