"""Converts the text of a file to events, without interpreting them."""
