"""Histories as NumPy columns, so that a check needs no Python object for each operation.

A ``Table`` has one row for each operation, and ``Rows`` are some of them. Values are stored as
codes. Only code that checks or reads a history imports this package, because NumPy loads slowly.
"""
