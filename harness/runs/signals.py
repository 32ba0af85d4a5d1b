"""Keeps signals from interrupting steps that belong together."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def delayed(*numbers: int) -> Iterator[None]:
    """Delays these signals in this thread until the context ends."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, numbers)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
