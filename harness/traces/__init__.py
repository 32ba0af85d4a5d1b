"""Reads the traces that nodes write (docs/trace-format.md), and follows the state of the nodes."""
