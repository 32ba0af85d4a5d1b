"""Scenarios that repeat a short sequence of steps, a *round*, until the fault ends.

On real nodes, a round needs no terms, logs or traces. Links have at least 12 ms of latency. A round
waits 2.5 times the measured failover for an election or a write (2 to 15 s). During each election
and after each round, clients read the last changed keys at every node.

On real nodes, ``lagging-follower`` crashes a server at a file operation only together with
``disk``, ``power`` or ``crash``, because only these put the data into the harness's file system.
``concurrent-reconfig`` waits while a ``membership`` fault is active or a disk is damaged, because
the remaining voters could lack data.

With ``--nemesis all --intensity brutal``, there is rarely a leader. So some scenarios never get
their turn, and short simulated runs are often inconclusive.
"""
