"""The values that a user gives a fault, as in ``slow:delay=300ms:port=2380:for=10s``.

A nemesis lists its values in ``takes``. Each replaces a parameter that the nemesis would draw.

``files`` takes a pattern. A pattern cannot contain ``,``, ``:`` or ``@``, so write ``?`` for these.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol

from harness.core.units import TIMES, parse_amount
from harness.core.values import Value


class Unit(Protocol):
    """How a value is written."""

    def parse(self, text: str) -> Value:
        """The parameter for a text. None if the text is wrong."""

    def show(self, parameter: Value) -> str:
        """The text for a parameter."""

    def describe(self) -> str:
        """What a right text is, such as ``a time from 1ms to 10s``."""


@dataclass(frozen=True, slots=True)
class Amount:
    """A number with a suffix. ``factors`` converts each suffix to the parameter's unit.

    Attributes:
        decimals: how many decimal places the parameter can have.
        is_signed: whether the amount can be negative. The limits then apply to its size.
        has_parts: whether it can be a sum, as in ``1m30s``. A sign applies to the whole sum.
    """

    noun: str
    factors: Mapping[str, int]
    least: float
    most: float
    decimals: int = 0
    is_signed: bool = False
    has_parts: bool = False

    def parse(self, text: str) -> Value:
        exact = parse_amount(re.sub("^[+-]", "", text), self.factors, has_parts=self.has_parts)
        if exact is None:
            return None
        if text.startswith("-"):
            exact = -exact
        number = round(exact, self.decimals or None)
        size = abs(number) if self.is_signed else number
        is_in_range = self.least <= size <= self.most
        has_allowed_decimals = abs(exact - number) < 1e-4
        return number if is_in_range and has_allowed_decimals else None

    def show(self, parameter: Value) -> str:
        """Writes a number in the largest unit in which it is whole, or else in the first unit."""
        assert isinstance(parameter, int | float)
        whole = [suffix for suffix, factor in self.factors.items() if parameter % factor == 0]
        if parameter and whole:
            suffix = max(whole, key=self.factors.__getitem__)
        else:
            suffix = next(iter(self.factors))
        return f"{parameter / self.factors[suffix]:.15g}{suffix}"

    def describe(self) -> str:
        sign = ", with a minus sign for the past" if self.is_signed else ""
        return f"{self.noun} from {self.show(self.least)} to {self.show(self.most)}{sign}"


@dataclass(frozen=True, slots=True)
class Text:
    """A text that matches a regular expression."""

    noun: str
    pattern: str

    def parse(self, text: str) -> Value:
        return text if re.fullmatch(self.pattern, text) else None

    def show(self, parameter: Value) -> str:
        return str(parameter)

    def describe(self) -> str:
        return self.noun


DAY_MS = 86_400_000
_TIMES = {unit: round(1000 * seconds) for unit, seconds in TIMES.items() if unit != "us"}


def milliseconds(least: int, most: int, *, is_signed: bool = False) -> Amount:
    """A time. It needs a suffix, because ``300`` may mean seconds or milliseconds."""
    return Amount("a time", _TIMES, least, most, is_signed=is_signed, has_parts=True)


@dataclass(frozen=True, slots=True)
class FaultValue:
    """A value that a nemesis takes.

    Attributes:
        parameter: its key in the parameters of a planned fault.
        variants: the only variants that take it. Empty if all do.
        implies: the variant of the fault if the user names none.
        needs: what the runtime must be able to do for it.
    """

    words: str
    unit: Unit
    example: str
    parameter: str
    variants: tuple[str, ...] = ()
    implies: str = ""
    needs: str = ""


FOR = FaultValue("how long each fault lasts", milliseconds(1, DAY_MS), "10s", "for=")
"""It becomes ``FaultSpec.for_ms``. Its key is no identifier, so no field of a fault has it."""
