"""Searches for a smaller run that fails in the same way."""
