"""Converts the findings of releases up to 0.9.0, as JSON data."""

from __future__ import annotations

from typing import Any


def convert_ending(ending: Any) -> None:
    """Converts the ending in a ``verdict.json`` of version 1."""
    ending["findings"] = ending.pop("defects", [])
