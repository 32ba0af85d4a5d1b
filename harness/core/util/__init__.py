"""Utilities that know nothing of runs: tasks, processes, signals, files, clocks and seeds."""
