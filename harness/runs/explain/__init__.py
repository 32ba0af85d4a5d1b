"""Finds the moment at which the violation of a run became inevitable (docs/debugging.md)."""
