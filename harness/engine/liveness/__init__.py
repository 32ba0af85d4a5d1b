"""Decides whether the system stays up and serves again: exits, outages and recovery."""
