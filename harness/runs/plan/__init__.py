"""Turns options into a run that can start. Nothing here starts a node."""
