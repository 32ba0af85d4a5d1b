"""Keeps the user's secrets out of everything that may be shared."""
