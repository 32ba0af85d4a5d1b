"""Chooses the next run of a suite or a swarm."""
