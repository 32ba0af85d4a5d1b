"""Types of options whose values have units."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import Any

import click

from harness.core.errors import UsageError
from harness.core.isolation import OTHER_NAMES
from harness.core.units import parse_size, parse_time


def checked(name: str, check: Callable[[Any], Any]) -> Callable[[Any], Any]:
    """Makes a parameter type for click from the function ``check``, which converts a value.

    The help shows ``name`` as the type of the option.
    """

    def convert(value: Any) -> Any:
        try:
            return check(value)
        except UsageError as error:
            raise click.BadParameter(str(error)) from error

    convert.__name__ = name
    return convert


class Promise(click.Choice):  # type: ignore[type-arg]
    """A level. Elle's names and the levels ``unlisted`` are accepted too, but not offered."""

    def __init__(self, choices: Sequence[str], unlisted: Collection[str] = ()) -> None:
        super().__init__(choices)
        self._unlisted = unlisted

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """The harness's name of the level."""
        name = OTHER_NAMES.get(value, value)
        return name if name in self._unlisted else super().convert(name, param, ctx)


SECONDS = checked("seconds", lambda value: parse_time(str(value)))
"""The type of options that are a time: ``60``, ``60s``, ``2m`` or ``500ms``."""

SIZE = checked("size", lambda value: parse_size(str(value)))
"""The type of options that are a size in bytes: ``512M`` or ``2G``."""
