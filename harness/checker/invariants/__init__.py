"""Checks that the nodes follow the rules of Raft, from their traces (docs/trace-format.md).

:class:`~harness.checker.invariants.watch.InvariantMonitor` checks all invariants line by line.
:mod:`~harness.checker.invariants.checks` turns each invariant into a check that a run can use.
"""
