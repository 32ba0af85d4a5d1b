"""Tests of the repository itself: its docs, packages, imports and benchmarks."""
