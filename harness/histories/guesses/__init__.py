"""What the events of a file probably mean, where the file does not say it.

A violation is undecided if it disappears in another reading of the file. These things have another
reading:

- Equal times in JSON or CSV without an ``index``: The events were concurrent.
- A field like ``ttl``, ``ex`` or ``expires_at``: A key that is missing, or a lock with a new
  holder, has expired. Without such a field, a missing value counts as lost, unless you record the
  expiry as a ``delete``.
- In JSON or CSV, an ``ok`` with a result like ``ERR timeout``: The read failed.
- An outcome that follows only from a phrase within a longer error, such as ``raft log entry not
  found``: The outcome is unknown. A code like ``NoSuchKey`` or ``Error 404`` is definite.
- A set (``#{1 2}``) as the list that was read: Its order is unknown.
- Tokens of a lock that look random, or that belong to one client each: They are no fencing tokens.
- Unwritten values at the start of a log or a watched key: They are older than the history.
- A field that is not judged: It is the missing key or value, the result or the outcome.
- A write whose value is only in its answer: The answer means something else, or a write without an
  answer has written what a read returned.
- Times in a field that may be a counter: The lines are in order. A pass must hold for both too.
- Transactions in one record each, whose reads are all nil: The answers were not recorded.
- Increments with the values 1, 2, 3, …: These are their results.
- Locks with several values and no key: The values name the locks.
- ``get`` returns each value once, and then nil: ``put`` and ``get`` are the functions of a queue.
- Equal lines with times: An operation was recorded twice.
- A table without times that names its columns again: The parts belong to different runs or clients.
- A table without a last line end, whose last cell is the beginning of another cell: The last row is
  cut off.

These guesses are made too:

- The answer to a counter's increment, also in a field like ``total`` or ``observed``: The answer is
  the counter's new or old value. These values must not repeat, go back, or jump further than the
  increments explain.
- No field ``time``: The harness looks for a field that grows from each call to its completion. It
  trusts that field if its name (``t``, ``ts_ns``, ``when``) or its dates show that it is a clock.
  Otherwise it also tries the order of the lines, and is UNDECIDED if the two verdicts differ.
- No field ``process`` in JSON or CSV: The harness looks for a field whose value pairs each call
  with its completion.
- A record that is no operation, such as ``{"phase": "heal"}``: It is skipped. If it may be a
  damaged event, the file is refused.
- A lock with a field like ``fence`` or ``token``: The fencing tokens are checked too. If ``token``
  holds random values instead, the verdict is undecided.
- ``set``, ``update``, ``incr``, ``lock``, ``push``, …: These names are translated to the functions
  of a model if their meaning is clear.
"""
