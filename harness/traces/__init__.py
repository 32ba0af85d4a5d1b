"""Reads the traces that nodes write (docs/trace-format.md)."""
