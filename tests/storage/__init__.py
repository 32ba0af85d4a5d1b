"""Tests of disks on real nodes: power losses, crash states and copies of writes."""
