"""Searches for a run that fails, and for a smaller run that fails in the same way."""
