"""``--nemesis crash:every`` on one node: tries the states that a crash can leave.

- A *life* lasts from a start of the server to its end. It begins with a crash state of the disk.
- A *timeline* has the calls and file operations of a life, and those that led to it.
- The *recording* is the timeline of a few ordinary lives.
- A *case* is a sequence of lives that branches off from the recording.

The timeline of a failed case is stored as an ordinary run, so all checks and reports apply to it.
"""
