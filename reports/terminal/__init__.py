"""Output on a terminal or in a CI log."""
