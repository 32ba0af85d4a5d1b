"""Decides what the fields and words of a file mean, and applies this to whole columns.

Each decision sees all different shapes and words of the file, so none depends on its length.
"""
