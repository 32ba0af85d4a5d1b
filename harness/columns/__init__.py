"""Histories as NumPy columns, so that a check needs no Python object for each operation.

A ``Table`` has one row for each operation, and ``Rows`` are some of them. Values are stored as
codes. Modules take ``np`` from ``lazy``, which loads NumPy only when it is used.
"""
