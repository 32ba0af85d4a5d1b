"""Collects and judges the assertions of servers."""
