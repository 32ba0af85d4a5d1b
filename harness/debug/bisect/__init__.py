"""Finds the commit that introduced a violation."""
