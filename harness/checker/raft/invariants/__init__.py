"""Checks that the nodes follow the rules of Raft, from their traces (docs/trace-format.md).

:class:`~.monitor.InvariantMonitor` checks all invariants line by line.
:mod:`~.checks` turns each invariant into a check that a run can use.

These cases are no violations:

- A node has another entry at the index of a committed entry, but does not regard its own entry as
  committed. The leader will replace the node's entry.
- The leader of an older term lacks a committed entry. Only leaders of later terms need a committed
  entry.
- After a restart, the term is lower than in an earlier ``role`` line. A node need not save a term
  that it only heard of.
- After a restart, the commit index and the applied index begin at the snapshot again. Neither index
  is saved. The state begins at the snapshot too, so no entry is applied twice.
- A node restarts without entries that the faults ``disk:torn`` or ``disk:truncate`` removed. A
  server cannot notice that these entries are missing.
- A ``boot`` line has another ``identity`` and less data than before. The node lost its disk, so it
  counts as a new node. Entries on the lost disk still count for ``majority-commit``.

For ``majority-commit``, all nodes are voters unless the traces have configurations. With
configurations, a majority of one configuration is enough: the last one before the entry, or a later
one in the log of the node that acknowledged the entry.

On other machines, the checks allow for the clock error:

- ``majority-commit``: An entry counts as on disk if its ``durable`` line is at most the clock error
  later than the ``ack``. So on a slow connection, a leader that acknowledges a little too early is
  found only when a fault delays its followers.
- ``one-leader``: The same applies to the ``vote`` lines for a new leader.
- ``leader-completeness``: A restart without an entry is a violation only if the entry was committed
  at least the clock error earlier.
- ``pre-vote``: A term counts as known to another node if this node had it up to the clock error
  before the first election or after the last one.

If the last reading of a node is not ``final``, for example because the connection was lost, the
checks stop at the end of this node's trace. Their verdict is then *unknown*, unless they found a
violation before.
"""
