"""Skews the clocks that the processes of any server read. docs/clock-skew.md explains how."""
