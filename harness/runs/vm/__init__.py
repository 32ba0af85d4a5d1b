"""Runs in an emulated machine: the guest runs the engine, and the host checks the result."""
