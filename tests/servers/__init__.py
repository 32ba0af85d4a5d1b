"""Tests of systems that ``--server`` starts."""
