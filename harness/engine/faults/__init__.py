"""Injects the planned faults, records their effects, and makes the calls that they ask for."""
