"""Quorum Harness tests whether a replicated system keeps its promises while faults are injected.

``harness.run(…)`` makes a complete run. ``harness.cluster(…)`` starts a cluster for a test that
injects its own faults (:mod:`harness.library`). ``harness.check(history, model)`` checks a history
(:func:`harness.checker.check`).
"""

from __future__ import annotations

import os
from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from harness.checker import check
    from harness.core.application import eventually, operation, query, unique
    from harness.core.errors import EnvironmentFailure, Failed, UsageError
    from harness.core.version import __version__
    from harness.library import Result, cluster, run
    from harness.target.adapters.custom.client_node import Node
    from harness.target.adapters.custom.target import CustomTarget as Target

__all__ = [
    "EnvironmentFailure",
    "Failed",
    "Node",
    "Result",
    "Target",
    "UsageError",
    "__version__",
    "check",
    "cluster",
    "eventually",
    "operation",
    "query",
    "run",
    "unique",
]

# A checkout without symbolic links has some packages only at the top of the repository.
if not os.path.isdir(f"{__path__[0]}/target"):  # noqa: PTH112  # pathlib is slow to import.
    __path__.append(os.path.dirname(__path__[0]))  # noqa: PTH120

_PLACES = {
    "__version__": "harness.core.version",
    "check": "harness.checker",
    "EnvironmentFailure": "harness.core.errors",
    "Failed": "harness.core.errors",
    "Node": "harness.target.adapters.custom.client_node",
    "Result": "harness.library",
    "Target": "harness.target.adapters.custom.target",
    "UsageError": "harness.core.errors",
    "cluster": "harness.library",
    "eventually": "harness.core.application",
    "unique": "harness.core.application",
    "operation": "harness.core.application",
    "query": "harness.core.application",
    "run": "harness.library",
}


_NAMES = {"Target": "CustomTarget"}


def __getattr__(name: str) -> object:
    """Imports a name in ``__all__`` only when it is first used.

    Nodes also import this module, and they have only the standard library. So the import of this
    module must not load third-party packages.
    """
    if name in _PLACES:
        return getattr(import_module(_PLACES[name]), _NAMES.get(name, name))
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
