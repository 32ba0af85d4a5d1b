"""Tests of systems that a Compose file starts."""
