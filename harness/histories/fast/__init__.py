"""Reads long histories quickly into columns, without knowing what events mean.

1. :mod:`.holes` cuts the numbers and texts out of the lines. Few different *skeletons* remain.
2. :mod:`.templates` lets the general parser read each skeleton once, to find each hole's field.
3. :mod:`.events` pairs the calls with their completions, and :mod:`.times` orders them.
4. :mod:`.forms` chooses a *sample* with one operation of each form. The general reader interprets
   it. Each operation is then treated like the one of its form. For example, its key comes from the
   same hole.

This is right only if the general reader reads each form in the same way in the sample as in the
whole file. Some guesses depend on all values, such as those for versions. If one of them may apply
(:mod:`.conditions`), or if anything else is unusual, the general reader reads the whole file.

This package imports NumPy, so it is imported only when a file is read.
"""


class Unusual(Exception):
    """Raised if the general reader has to read the file. The message names the cause."""


def require(condition: object, cause: str) -> None:
    """Raises :class:`Unusual` with the ``cause`` unless a condition holds."""
    if not condition:
        raise Unusual(cause)
