"""Lets clients write values that the disks recognise (docs/copies.md).

A disk finds these marks as decimal text, as integers in both byte orders, and as varints. The value
0 gets no mark, and a value that is added twice counts once. A disk keeps a few records for each
mark. It stops looking when it has searched 512 MB, plus 16 MB for each second of the run.

The trial writes up to about 130 marks. If they change, or this takes more than a few seconds, the
run uses small values. If a call fails or a server exits, the run also gets new servers.

Writes that lack a copy stay uncounted if they are at most 2 % of all, because the header of a block
can split a mark. They also do if others are complete, and hardly any copies arrived late.

If the disks see no copies, ``crash:copies`` tries the writes with the fastest answers. Their cause
is tested only if the answer came while the majority was paused, or sooner than its slow syncs.

- ``values``: translates between the numbers of the history and their marks.
- ``trial``: tests whether a user's client and server can carry marks.
- ``counting``: begins and ends the count of a run.

``crash:copies`` makes single writes, while a majority has slow syncs or is paused. If the other
nodes bring a write back, the reads of the first majority were only stale. A cluster that survives a
plain restart, but fails even with the repair, probably has files outside ``{data}``. The run is
then inconclusive.
"""
