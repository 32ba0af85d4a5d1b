"""The optional features, each in a folder of its own.

They may import the main path. It reaches them only through :mod:`harness.core.optional` and entry
points, so a run loads only those that it needs.
"""
