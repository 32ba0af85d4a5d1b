"""Finds the likely cause of a violation (docs/causes.md). ``likely`` lists all rules in order."""
