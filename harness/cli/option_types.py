"""Types of options whose values have units."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import click

from harness.core.errors import UsageError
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


SECONDS = checked("seconds", lambda value: parse_time(str(value)))
"""The type of options that are a time: ``60``, ``60s``, ``2m`` or ``500ms``."""

SIZE = checked("size", lambda value: parse_size(str(value)))
"""The type of options that are a size in bytes: ``512M`` or ``2G``."""
