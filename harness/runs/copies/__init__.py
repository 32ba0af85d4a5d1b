"""Lets clients write values that the disks recognise (docs/copies.md).

- ``values``: translates between the numbers of the history and their marks.
- ``trial``: tests whether a user's client and server can carry marks.
- ``counting``: begins and ends the count of a run.
"""
