"""Reduces a failed run: the driver of its trials, and the two goals that it can have."""
