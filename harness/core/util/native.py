"""Loads the compiled core (``native/``), which is optional."""

from __future__ import annotations

from importlib import import_module
from typing import Any

INTERFACE = 17
"""The version of the interface between Python and the compiled core.

Both sides must have the same version.
"""


def _load() -> tuple[Any, str | None]:
    """The compiled module, or the reason why it is missing."""
    try:
        compiled = import_module("quorum_harness_native")
    except ModuleNotFoundError:
        return None, "not installed (run `pip install ./native` in the checkout; needs Rust)"
    except ImportError as error:
        return None, f"cannot be loaded: {error}"
    if compiled.INTERFACE != INTERFACE:
        return None, "its version does not match the harness: install it again"
    return compiled, None


COMPILED, MISSING = _load()
"""The module and None, or None and the reason why it is missing."""
