"""Lets tests check what a text states, and leave its wording to golden files."""

from __future__ import annotations

import re

from harness.histories.reading import Recorded


def facts(text: str) -> str:
    """The numbers and the numbered names in a text, in order: ``n2 1.3 K1``."""
    return " ".join(re.findall(r"\w*\d(?:\.\d+)?", text))


def warned(found: Recorded) -> list[str]:
    """The id and the :func:`facts` of each warning, such as ``title 1`` for a title in line 1."""
    ids = {it.text: it.id for it in found.assumptions}
    return [f"{ids[text]} {facts(text)}".strip() for text in found.history.warnings]
