"""Tests of ``--sql``."""
