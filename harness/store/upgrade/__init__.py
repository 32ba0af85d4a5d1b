"""Reads what earlier releases have stored, so that the rest of the harness knows only today's data.

Only :mod:`harness.store` imports this package.
"""
