"""Views of a cluster, with which the engine observes the calls of faults and targets."""

from __future__ import annotations

from typing import TypeVar, cast

T = TypeVar("T")


def view_of(real: T, without: tuple[str, ...] = (), /, **own: object) -> T:
    """An object with the attributes of ``real`` except ``without``. ``own`` replaces some.

    Its class has every attribute, because ``isinstance`` with a protocol ignores ``__getattr__``.
    """

    def attribute(name: str) -> object:
        if name in own:
            return property(lambda _: own[name])
        return property(lambda _: getattr(real, name))

    names = (name for name in dir(real) if not name.startswith("__") and hasattr(real, name))
    attributes = {name: attribute(name) for name in names if name not in without}
    return cast(T, type(type(real).__name__, (), attributes)())
