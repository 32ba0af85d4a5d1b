"""The harness's own source files, wherever they are installed."""

from __future__ import annotations

import sys
from pathlib import Path

LINKED = ("nemesis", "reports", "target", "workloads")
"""The packages at the top of the repository. A checkout may have links to them in ``harness/``."""


def sources(*prefixes: str) -> dict[str, bytes]:
    """The Python files whose path in a wheel has one of these prefixes, like ``harness/agent/``."""
    roots = sys.modules["harness"].__path__
    folders = {f"harness/{name}": Path(roots[-1], name) for name in LINKED}
    folders["harness"] = Path(roots[0])
    paths = {
        f"{package}/{path.relative_to(folder).as_posix()}": path
        for package, folder in folders.items()
        for path in folder.rglob("*.py")
    }
    return {name: paths[name].read_bytes() for name in sorted(paths) if name.startswith(prefixes)}
