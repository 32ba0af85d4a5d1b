"""Faults that hold threads, or crash servers, at functions. The agent carries them out."""
