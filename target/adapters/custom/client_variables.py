"""The variables of a client's file that a copy in another process must have, too.

A client may keep the name of its table in a class or module variable, and may choose it by chance
or in ``set_up_cluster()``. With another name, the copy would report all data as lost. Flags,
counters and objects are left out, because they may describe the connections of this process.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from typing import TypeAlias
from uuid import UUID

from harness.core.user_code import user_bases

Variables: TypeAlias = dict[tuple[str, str, str], object]
"""(module, class or an empty text, name) → value."""

_TEXTS = (str, bytes, UUID)
_PLAIN = (*_TEXTS, int, float, type(None))


def variables_in(kind: object) -> Variables:
    """The texts and numbers in the user's modules that define a class, and in their classes."""
    modules = {base.__module__ for base in user_bases(kind)} if isinstance(kind, type) else ()
    return {
        (module, owner, name): value
        for module in modules
        for owner, members in _namespaces(module)
        for name, value in members.items()
        if type(value) in _PLAIN and not name.startswith("__")
    }


def after_set_up(imported: Variables, now: Variables) -> Variables:
    """The values after the import, with the texts and the missing values that were set since."""
    return imported | {
        place: value
        for place, value in now.items()
        if type(value) in _TEXTS or imported.get(place) is None
    }


def assign(variables: Variables) -> None:
    """Sets the variables in this process."""
    for (module, owner, name), value in variables.items():
        holder = getattr(sys.modules.get(module), owner, None) if owner else sys.modules.get(module)
        if holder is not None and getattr(holder, name, None) != value:
            setattr(holder, name, value)


def _namespaces(module: str) -> Iterator[tuple[str, dict[str, object]]]:
    members = dict(vars(sys.modules[module])) if module in sys.modules else {}
    yield "", members
    for name, member in members.items():
        if isinstance(member, type) and member.__module__ == module:
            yield name, dict(vars(member))
