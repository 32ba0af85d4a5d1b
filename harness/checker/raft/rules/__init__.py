"""Finds the first step at which a node broke a rule of Raft (docs/trace-format.md).

The rules are stricter than the invariants, so they notice a defect before it does harm. They only
explain a violation, and never decide a verdict.
"""
