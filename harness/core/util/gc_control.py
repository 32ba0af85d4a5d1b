"""Switches off Python's cyclic garbage collector where it only costs time."""

from __future__ import annotations

import gc
from contextlib import AbstractContextManager


def gc_disabled() -> AbstractContextManager[None]:
    """Disables the collector for code that creates millions of objects without cycles.

    The collector would visit all of them repeatedly and find nothing. Reference counting still
    frees objects.
    """
    return _Disabled()


class _Disabled:
    """With ``contextmanager``, this would take a tenth of the check of a short history."""

    __slots__ = ("_was",)

    def __enter__(self) -> None:
        self._was = gc.isenabled()
        gc.disable()

    def __exit__(self, *_: object) -> None:
        if self._was:
            gc.enable()
