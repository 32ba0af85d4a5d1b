"""Judges the servers of a run: whether they stayed up, served, recovered and kept copies."""
