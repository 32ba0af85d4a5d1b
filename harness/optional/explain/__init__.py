"""Finds the moment at which the violation of a run became inevitable (docs/debugging.md).

A jump of the probability at a message, call or election means that the violation needed this event
as well as the faults. A rise and then a fall mean that the violation could have happened there, but
did not.

If many faults overlap, the jump is often at the fault that revealed the damage, and not at the one
that caused it.
"""
