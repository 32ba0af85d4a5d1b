"""Runs the checks on a run or a recorded history, and decides the outcome."""
