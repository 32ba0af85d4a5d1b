"""``--nemesis crash:every``: tries the states that a crash can leave.

- A *life* lasts from a start of the servers to their end. It begins with a crash state.
- A *timeline* has the calls and file operations of a life, and those that led to it.
- The *recording* is the timeline of a few ordinary lives. That of a cluster is one *tour*.
- A *case* is a sequence of lives that branches off from the recording.
- The *victim* of a case is the only node that can lose unsynced data. Its *peers* are killed at the
  same moment.

On each state, the server must start, and its data must fit the history up to the crash. It then
gets writes, loses its power, and is read again. Recoveries get crashes too. After a kill during an
action or a shutdown, that step is repeated, and killed again at the same point. :mod:`.examination`
finds the cause of a failure.

On a cluster, half of the time goes to cases in which the victim starts alone. They are fast, but
show only exits. In the others, it first forms a majority with the peers that know least.

The timeline of a failed case is stored as an ordinary run, so all checks and reports apply to it.

The search keeps each missing sync in place for the remaining states, so that it can find other
defects. Findings are ordered by their harm, from lost data to a new node that cannot start.

The search has these limits, besides those in docs/crashes.md:
- The disk sees file operations, but not your code. Two places that omit the sync after the same
  kind of operation are one finding. One faulty function that handles two kinds of files can give
  two.
- If a system never syncs, the search reports this once, and continues without power losses. All
  failures of the first start are one finding, unless a sync is missing.
- The states of kills lack unsynced mapped pages, which a real kill keeps. Such a finding says that
  it may need a power loss.
- The replay of a cluster's finding needs the same addresses, if the servers store them.
- A workload's calls must repeat with the same seed.
- The Python API searches on only one core.
- After a crash during its first start, the server must not exit. It may refuse calls, because the
  client's set-up may be half done. With Compose, the recording begins after the container's start.

Suites seldom search slow servers.
"""
