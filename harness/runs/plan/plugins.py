"""Finds targets, workloads, nemeses, runtimes, checkers and clients by name.

They are entry points of installed packages, or classes in a file of the user. The harness' own
checkers are in :data:`harness.checker.checks.registry.CHECKERS`.
"""

from __future__ import annotations

import os
from dataclasses import replace
from functools import cache
from importlib.metadata import EntryPoint
from types import ModuleType
from typing import Any

from harness.checker import Model
from harness.checker.checks.registry import CHECKERS
from harness.checker.models import registry
from harness.core.application import Application, is_application
from harness.core.clients.user_code import add_user_class, add_user_module, import_file, mistake
from harness.core.cluster import Runtime
from harness.core.errors import EnvironmentFailure, UsageError, unknown
from harness.core.findings import register
from harness.core.nemeses.names import normal_fault, parse_fault
from harness.core.plan import RunSpec
from harness.core.plugins import PLUGGED, declared
from harness.core.protocols import Checker, Nemesis
from harness.core.traits import CheckerTraits
from harness.target.adapters.custom.user_client import has_only_transactions, has_operations
from harness.workloads.application import workload_of
from harness.workloads.definitions import define_functions

KINDS = {
    "targets": ("target", "await_ready"),
    "workloads": ("workload", "final"),
    "nemeses": ("nemesis", "fault"),
    "runtimes": ("runtime", "provision"),
    "checkers": ("checker", "check"),
}
"""The groups of entry points, each with its singular, and a method that only its classes have."""


def found(kind: str) -> dict[str, EntryPoint]:
    """The entry points of a kind (see :data:`KINDS`), sorted by name.

    Raises:
        EnvironmentFailure: there are none, because the package is not installed.
    """
    points = declared(kind)
    if not points and kind != "checkers":
        raise EnvironmentFailure(
            f"No {kind} are installed. Run `pip install .` in the checkout, or `make run`."
        )
    return dict(sorted(points.items()))


@cache
def load(kind: str, name: str) -> Any:
    """Imports the class with this name. ``kind`` decides which protocol the class implements.

    Raises:
        UsageError: the name is unknown. The message lists all names.
        EnvironmentFailure: the package of the class cannot be imported.
    """
    if name in PLUGGED[kind]:
        return PLUGGED[kind][name]
    points = found(kind)
    singular, _ = KINDS[kind]
    if name not in points:
        own = CHECKERS if kind == "checkers" else ()
        raise unknown(singular, name, [*own, *points, *PLUGGED[kind]])
    add_user_module(points[name].module.partition(".")[0])
    try:
        return points[name].load()
    except Exception as error:  # the import runs third-party code
        where = points[name].value
        words = str(mistake(error, f"{singular} {name} cannot be loaded from {where}"))
        raise EnvironmentFailure(words) from error


CLIENT_CLASSES: dict[str, type] = {}
"""Clients and applications that were passed to ``harness.run``, by their names in the plan."""


def plug_in(file: str) -> dict[str, Any]:
    """Registers the targets, workloads, nemeses, runtimes, checkers and models in a Python file.

    Returns:
        The last class of each kind.

    Raises:
        UsageError: there is no such file, it cannot be imported, or it has no class of these kinds.
    """
    found: dict[str, Any] = {}
    module = import_file(file, "plug-in")
    models = {it.name: it for it in vars(module).values() if isinstance(it, Model)}
    registry.PLUGGED.update(models)
    for candidate in _classes_in(module):
        add_user_class(candidate)
        for kind, (_, method) in KINDS.items():
            if hasattr(candidate, method) and isinstance(getattr(candidate, "name", None), str):
                PLUGGED[kind][candidate.name] = candidate
                found[kind] = candidate
    if not found and not models:
        raise UsageError(f"plug-in {file}: The file has no target, workload, nemesis or checker.")
    load.cache_clear()
    return found


def with_plugins(spec: RunSpec) -> RunSpec:
    """Loads the plug-ins. Replaces a target's file by its name, and gives faults one spelling.

    Raises:
        UsageError: a file cannot be loaded, or has no target.
    """
    for file in spec.plugins:
        plug_in(file)
    if spec.target.endswith(".py"):
        found = plug_in(spec.target).get("targets")
        if found is None:
            raise UsageError(f"{spec.target}: The file has no target class.")
        spec = replace(spec, target=found.name, plugins=(*spec.plugins, spec.target))
    return replace(
        spec,
        nemeses=tuple(map(normal_fault, spec.nemeses)),
        lasting=tuple(map(normal_fault, spec.lasting)),
    )


def is_known_system(name: str) -> bool:
    """Whether a name is that of a target with its own client and servers."""
    return name != "custom" and name in {*found("targets"), *PLUGGED["targets"]}


def _classes_in(module: ModuleType) -> list[Any]:
    """The classes that a file defines."""
    classes = (it for it in vars(module).values() if isinstance(it, type))
    return [it for it in classes if it.__module__ == module.__name__]


def names_a_class(text: str) -> bool:
    """Whether a client is ``FILE.py`` or ``FILE.py:Class``, and no command like ``python c.py``."""
    file = text.partition(":")[0]
    if not file.endswith(".py"):
        return False
    # Path.is_file would raise an error for a command that is too long to be a path.
    return " " not in file or os.path.isfile(file)  # noqa: PTH113


def client(text: str) -> type | str:
    """The client that a plan names: a class, or the command of a program.

    Raises:
        UsageError: there is no such file or class.
    """
    file, _, name = text.partition(":")
    if text in CLIENT_CLASSES or not names_a_class(text):
        return CLIENT_CLASSES.get(text, text)
    classes: dict[str, type] = {
        kind.__name__: kind for kind in _classes_in(import_file(file, "client"))
    }
    if name in classes:
        return classes[name]
    # A client for harness.cluster() may have only methods of its own.
    candidates = (
        {class_name: kind for class_name, kind in classes.items() if is_application(kind)}
        or {class_name: kind for class_name, kind in classes.items() if has_operations(kind)}
        or {class_name: kind for class_name, kind in classes.items() if has_only_transactions(kind)}
        or classes
    )
    if name:
        raise unknown("class", name, candidates)
    if len(candidates) != 1:
        several = f"The file has several clients. Name one: {file}:{next(iter(candidates), '')}"
        none = "The file has no client class. A client has methods such as read(key)."
        raise UsageError(f"client {file}: {several if candidates else none}")
    return next(iter(candidates.values()))


def names_an_application(workload: str) -> bool:
    """Whether a workload is a class of the user, and no name."""
    return workload in CLIENT_CLASSES or workload.partition(":")[0].endswith(".py")


def application(workload: str) -> Application | None:
    """The application that ``FILE.py`` or ``FILE.py:Class`` names. None for other workloads.

    Raises:
        UsageError: there is no such file or class, or its declarations are wrong.
    """
    if not names_an_application(workload):
        return None
    if workload in CLIENT_CLASSES:
        return Application(CLIENT_CLASSES[workload])
    file, _, name = workload.partition(":")
    applications = {
        kind.__name__: kind
        for kind in _classes_in(import_file(file, "workload"))
        if is_application(kind)
    }
    if not applications:
        raise UsageError(f"workload {file}: No class has a method with @harness.operation.")
    if name and name not in applications:
        raise unknown("class", name, applications)
    if not name and len(applications) > 1:
        raise UsageError(
            f"workload {file}: There are several. Name one: {file}:{min(applications)}"
        )
    return Application(applications[name or min(applications)])


def variant_of(name: str) -> tuple[str, str | None]:
    """Splits ``partition:leader@db`` into ``partition`` and ``leader``."""
    return parse_fault(name)[:2]


def workload(name: str) -> Any:
    """The class of a workload, whose functions are then registered. None if it is unknown.

    Raises:
        UsageError: the definition of a function is wrong.
    """
    kind = workload_of(own) if (own := application(name)) else None
    if name in {*PLUGGED["workloads"], *found("workloads")}:
        kind = load("workloads", name)
    define_functions(kind)
    return kind


def nemesis(name: str) -> Nemesis:
    """Creates the nemesis with this name. The name must not include a variant."""
    made: Nemesis = load("nemeses", name)()
    return made


def runtime(name: str) -> Runtime:
    """Creates the runtime with this name."""
    made: Runtime = load("runtimes", name)()
    return made


def checker(name: str) -> Checker:
    """Returns the checker with this name, and registers the findings that it declares.

    Raises:
        UsageError: there is no such checker, or the id of one of its findings is already in use.
    """
    if name in CHECKERS:
        return CHECKERS[name]
    made: Checker = load("checkers", name)()
    try:
        register(CheckerTraits.of(made).findings)
    except ValueError as error:
        raise UsageError(f"checker {name}: {error}") from error
    return made
