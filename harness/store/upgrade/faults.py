"""Gives a line of an earlier release's ``faults.jsonl`` today's fields."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

_UNCHECKED = "the run ended before the effect was checked"
"""Only these words have told such a proof from others."""


def todays_fault_line(line: Any) -> Any:
    """Renames the field ``bit`` of version 1 to ``took_effect``, and marks an unchecked proof.

    Damaged data stay as they are, because the decoder then names the damaged field.
    """
    if line.get("version", 1) == 1:
        with suppress(AttributeError, LookupError, TypeError):
            proof = line["record"].pop("bit")
            line["record"]["took_effect"] = proof
            if proof["words"] == _UNCHECKED:
                proof["figures"] = {"unchecked": True}
    return line
