"""The variables of a client's file that a copy in another process must have, too.

A client may keep the name of its table in a class or module variable, and may choose it by chance
or in ``set_up_cluster()``. With another name, the copy would report all data as lost. Flags,
objects and the numbers that other methods change are left out, because they may describe the
connections of this process.
"""

from __future__ import annotations

import inspect
import sys
from pathlib import Path
from typing import TypeAlias
from uuid import UUID

from harness.core.clients.user_code import user_bases

Variables: TypeAlias = dict[tuple[str, str, str], object]
"""(file, class or an empty text, name) → value."""

_TEXTS = (str, bytes, UUID)
_PLAIN = (*_TEXTS, int, float, type(None))


def variables_in(*kinds: object) -> Variables:
    """The texts and numbers in the user's modules of these classes, and in all their classes."""
    return {
        (file, owner, name): value
        for kind in kinds
        for (file, owner), holder in _holders(kind).items()
        for name, value in [*vars(holder).items()]
        if type(value) in _PLAIN and not name.startswith("__")
    }


def changes(before: Variables, after: Variables) -> Variables:
    """The variables that are new or have another value."""
    return {place: value for place, value in after.items() if before.get(place) != value}


def after_set_up(imported: Variables, now: Variables) -> Variables:
    """The values after the import, with the texts and the missing values that were set since."""
    chosen = imported | {
        place: value
        for place, value in now.items()
        if type(value) in _TEXTS or imported.get(place) is None
    }
    return {place: value for place, value in chosen.items() if value is not None}


def assign(kind: object, variables: Variables) -> None:
    """Sets the variables for a copy of the class."""
    holders = _holders(kind)
    for (file, owner, name), value in variables.items():
        holder = holders.get((file, owner))
        if holder is not None and getattr(holder, name, None) != value:
            setattr(holder, name, value)


def _holders(kind: object) -> dict[tuple[str, str], object]:
    """The modules and their classes. A module may have another name in another process."""
    holders: dict[tuple[str, str], object] = {}
    for base in user_bases(kind) if isinstance(kind, type) else ():
        module = sys.modules.get(base.__module__)
        if path := getattr(module, "__file__", None):
            file = Path(path).name
            holders[file, ""] = module
            for name, member in [*vars(module).items()]:
                if inspect.isclass(member) and member.__module__ == base.__module__:
                    holders[file, name] = member
    return holders
