"""Builds the network of the nodes, and injects faults into it."""
