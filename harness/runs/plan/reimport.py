"""Lets later runs in this process import a stuck driver again.

Each run loads the client's file anew. But a lock or a pool in a module that this file imports would
stay as the stuck clients have left it, and no later run could begin.
"""

from __future__ import annotations

import sys
import traceback
from collections.abc import Iterable
from types import FunctionType, ModuleType

from harness.core.clients.user_code import FILE_PREFIX, imported_modules
from harness.runs.plan.plugins import CLIENT_CLASSES


def forget_imports(suspects: Iterable[str]) -> None:
    """Forgets the user's own modules, and the packages of the modules ``suspects``.

    A package stays if it has compiled code, or if it is still in use: by another package, as the
    caller of this run, or through a class that a run was given. These would mix the classes of both
    imports.
    """
    modules = {name: vars(one) for name, one in [*sys.modules.items()] if type(one) is ModuleType}
    packages = {*map(_package, (*imported_modules(), *suspects))}
    packages -= {"harness", "__main__", *sys.stdlib_module_names}
    callers = traceback.walk_stack(sys._getframe())
    packages -= {_package(frame.f_globals.get("__name__")) for frame, _ in callers}
    packages -= {_package(given.__module__) for given in CLIENT_CLASSES.values()}
    for name, members in modules.items():
        if str(members.get("__file__")).endswith((".so", ".pyd")):
            packages.discard(_package(name))
    uses = {name: _used_by(members) for name, members in modules.items()}
    while True:
        needed: set[str] = set()
        for name, used in uses.items():
            stays = _package(name) not in packages and not name.startswith(FILE_PREFIX)
            if stays:
                needed |= used & packages
        if not needed:
            break
        packages -= needed
    for name in modules:
        if _package(name) in packages:
            del sys.modules[name]


def _package(module: object) -> str:
    return str(module).partition(".")[0]


def _used_by(members: dict[str, object]) -> set[str]:
    """The packages of the modules, classes and functions in a module."""
    used = set()
    for member in [*members.values()]:
        # isinstance would wake up lazy objects.
        if type(member) is ModuleType:
            used.add(_package(vars(member).get("__name__")))
        elif issubclass(type(member), type | FunctionType):
            used.add(_package(getattr(member, "__module__", "")))
    return used
