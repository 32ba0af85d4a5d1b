"""Finds the likely cause of a violation (docs/verdicts.md). ``likely`` lists the rules."""
