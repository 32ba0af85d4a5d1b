"""Faults of the network: partitions, slow and lossy links, and connections of clients."""
