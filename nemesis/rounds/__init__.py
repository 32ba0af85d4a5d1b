"""Scenarios that repeat a short sequence of steps, a *round*, until the fault ends."""
