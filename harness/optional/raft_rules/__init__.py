"""Finds the first step at which a node broke a rule of Raft (docs/trace-format.md).

The rules are stricter than the invariants, so they notice a defect before it does harm. They only
explain a violation, and never decide a verdict.

The rules look at the first million lines of the traces. Many of them, including those about failed
elections and stuck followers, need traced messages. The rules about clients' calls need the log
index of each answer, which a client reports as ``position``.
"""
