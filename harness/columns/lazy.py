"""NumPy, imported at its first use, because commands that check nothing also import checkers."""

from importlib import import_module
from typing import TYPE_CHECKING

__all__ = ["np"]

if TYPE_CHECKING:
    import numpy as np
else:

    class _NumPy:
        def __getattr__(self, name: str) -> object:
            found = vars(self)[name] = getattr(import_module("numpy"), name)
            return found

    np = _NumPy()
