"""Tests of faults on real nodes, except those of disks."""
