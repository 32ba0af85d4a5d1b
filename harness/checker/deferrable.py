"""Results whose verdict is known at once, and whose other fields are computed on demand."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields
from typing import TYPE_CHECKING, Self

from harness.core.verdict import CheckResult


class Deferrable(CheckResult):
    """A result whose slots can stay empty until one of them is read.

    It remains a plain dataclass, so copies, comparisons and pickles have all fields.
    """

    __slots__ = ("_complete",)
    _complete: Callable[[], CheckResult] | None

    @classmethod
    def deferred(cls, complete: Callable[[], Self], **known: object) -> Self:
        """A result with the ``known`` fields. It takes the others from ``complete()``."""
        result = object.__new__(cls)
        object.__setattr__(result, "_complete", complete)
        for name, value in known.items():
            object.__setattr__(result, name, value)
        return result

    if not TYPE_CHECKING:  # Type checkers would accept any name.

        def __getattr__(self, name: str) -> object:
            if name in self.__dataclass_fields__ and (complete := self._complete):
                whole = complete()
                for it in fields(self):
                    object.__setattr__(self, it.name, getattr(whole, it.name))
                object.__setattr__(self, "_complete", None)
            return object.__getattribute__(self, name)
