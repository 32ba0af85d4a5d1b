"""Holds single threads of unchanged servers at their functions."""
