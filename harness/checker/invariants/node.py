"""Moved to :mod:`harness.traces.node`."""

from harness.traces.node import SUM, DurableLog

__all__ = ["SUM", "DurableLog"]
