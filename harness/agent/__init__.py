"""The agent: a program that injects faults through the kernel and undoes them.

It reads requests as JSON lines. :mod:`.server`, :mod:`.handlers` and :mod:`.guest` describe them.

The agent also runs in a container that has Python but none of the project's dependencies.
Therefore this package uses only the standard library and imports nothing else of the project. It
handles nodes, links, packets, signals and files. It does not know fault plans, workloads or Raft.

On the user's machines the agent must run with Python 3.9. Only the disks, the TCP proxy and the
fork servers, which it does not use there, need Python 3.11.
"""

PROTOCOL = 1
"""The version of the agent's protocol. The harness refuses an agent with another version."""
