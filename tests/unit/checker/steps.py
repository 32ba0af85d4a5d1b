"""A short notation for the steps of transactions."""

from __future__ import annotations

import json
import re


def step(text):
    """``x+1`` appends, ``x=1`` writes, ``x:[1,2]`` and ``x:null`` read."""
    key, sign, answer = re.split(r"([+=:])", text, maxsplit=1)
    name = {"+": "append", "=": "w", ":": "r"}[sign]
    value = json.loads(answer)
    return name, key, tuple(value) if isinstance(value, list) else value
