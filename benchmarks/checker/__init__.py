"""Measures the checkers on generated histories, beside other checkers."""
