"""Provides the data folders of the nodes, and injects faults into them."""
