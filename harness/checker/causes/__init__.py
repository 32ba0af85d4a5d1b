"""Finds the likely cause of a violation (docs/debugging.md). ``likely`` lists the rules."""
