"""Gives a line of an earlier release's ``faults.jsonl`` today's fields."""

from __future__ import annotations

from contextlib import suppress
from typing import Any


def todays_fault_line(line: Any) -> Any:
    """Damaged data stay as they are, because the decoder then names the damaged field."""
    if line.get("version", 1) == 1:
        with suppress(AttributeError, LookupError, TypeError):
            line["record"]["took_effect"] = line["record"].pop("bit")
    return line
