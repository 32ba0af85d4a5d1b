"""The harness's own source files, wherever they are installed."""

from __future__ import annotations

import os
import sys
from pathlib import Path

LINKED = ("nemesis", "reports", "target", "workloads")
"""The packages at the top of the repository. A checkout may have links to them in ``harness/``."""


def sources(*prefixes: str) -> dict[str, bytes]:
    """The Python files whose path in a wheel has one of these prefixes, like ``harness/agent/``."""
    roots = sys.modules["harness"].__path__
    folders = {f"harness/{name}": Path(roots[-1], name) for name in LINKED}
    folders["harness"] = Path(roots[0])
    found = {}
    for package, folder in folders.items():
        for parent, children, files in os.walk(folder):
            below = package + parent.removeprefix(str(folder)).replace(os.sep, "/")
            children[:] = (name for name in children if _may_hold(f"{below}/{name}/", prefixes))
            for file in files:
                if file.endswith(".py") and f"{below}/{file}".startswith(prefixes):
                    found[f"{below}/{file}"] = Path(parent, file).read_bytes()
    return dict(sorted(found.items()))


def _may_hold(folder: str, prefixes: tuple[str, ...]) -> bool:
    is_on_the_way = any(prefix.startswith(folder) for prefix in prefixes)
    return (is_on_the_way or folder.startswith(prefixes)) and not folder.endswith("/__pycache__/")
