"""What the events of a file probably mean, where the file does not say it.

A verdict counts only if it is the same in the other readings of the file. Where a field or a word
is the cause of a difference, ``--map`` settles it (:mod:`harness.histories.meanings`).

These things have another reading after a pass:

- An unknown status: It means a success, or a refusal.
- A read that failed with an error like ``not-found``: It read nil.
- A field that is not judged: It is the missing key, process or time, the total after an addition,
  or the error of a ``cas``.

These things have another reading after a violation:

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
- A field that is not judged: It is the key or a part of it, the missing value, process or time, the
  result or the outcome.
- A few unknown words as the results of writes: One of them is no success.
- A write whose value is only in its answer: The answer means something else, or a write without an
  answer has written what a read returned.
- Transactions in one record each, whose reads are all nil: The answers were not recorded.
- Increments with the values 1, 2, 3, …: These are their results.
- Locks with several values and no key: The values name the locks.
- ``get`` returns each value once, and then nil: ``put`` and ``get`` are the functions of a queue.
- Equal lines with times: An operation was recorded twice.
- A table without times that names its columns again: The parts belong to different runs or clients.
- A table without a last line end, whose last cell is the beginning of another cell: The last row is
  cut off.

These guesses are made too:

- The answer to a counter's increment: The answer is the counter's new or old value. These values
  must not repeat, go back, or jump further than the increments explain.
- No field ``time``: A field with a name like ``t``, ``ts_ns`` or ``when`` has the times, if it
  grows from each call to its completion.
- A record that is no operation, such as ``{"phase": "heal"}``: It is skipped. If it may be a
  damaged event, the file is refused.
- A lock with a field like ``fence`` or ``token``: The fencing tokens are checked too. If ``token``
  holds random values instead, the verdict is undecided.
- ``set``, ``update``, ``incr``, ``lock``, ``push``, …: These names are translated to the functions
  of a model if their meaning is clear.
"""
