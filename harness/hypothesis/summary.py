"""Keeps the fields of examples out of the output of failing tests, which shows the story."""

from __future__ import annotations

from typing import Any


class Summarized:
    """A base class for dataclasses that Hypothesis should print with their own ``__repr__``."""

    __slots__ = ()

    def _repr_pretty_(self, printer: Any, _cycle: bool) -> None:
        printer.text(repr(self))
