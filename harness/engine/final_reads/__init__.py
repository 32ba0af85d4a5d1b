"""Reads all data from all nodes after the last fault."""
