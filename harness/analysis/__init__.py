"""Derives facts from operations, faults and logs, for the engine, the checks and the reports."""
