"""A short notation for the steps of transactions."""

from __future__ import annotations

import json


def step(text):
    """``x+1`` appends, ``x=1`` writes, ``x:[1,2]`` and ``x:null`` read."""
    name = {"+": "append", "=": "w", ":": "r"}[text[1]]
    value = json.loads(text[2:])
    return name, text[0], tuple(value) if isinstance(value, list) else value
