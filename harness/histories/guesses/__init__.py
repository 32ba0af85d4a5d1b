"""What the values of whole operations probably mean, where the file does not say it.

These guesses are about the habits of workloads, such as drains, fencing tokens and versions. The
fields and words of a file are the subject of :mod:`harness.histories.meaning`.

A violation counts only if it remains in the other readings of a file (:mod:`.doubts`).
"""
