"""Skews the clocks that the processes of any server read. docs/nemeses.md explains how."""
