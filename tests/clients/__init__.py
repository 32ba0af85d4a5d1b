"""Tests of the user's client: classes, programs, their mistakes and their network."""
