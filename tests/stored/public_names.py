"""Prints the public names of a version of the harness, for ``public-names-<version>.txt``.

    PYTHONPATH=<checkout of the version> python tests/stored/public_names.py [NEW_MODULE...]

The public modules are those of the existing lists, and those on the command line.
"""

from __future__ import annotations

import ast
import inspect
import sys
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from types import ModuleType


def defined_names(module: ModuleType) -> Iterator[str]:
    """Yields ``__all__``, or else the names that a module defines or gets from ``import *``."""
    if hasattr(module, "__all__"):
        yield from module.__all__
        return
    statements = ast.parse(inspect.getsource(module)).body
    while statements:
        match statement := statements.pop():
            case ast.If():
                statements += statement.body + statement.orelse
            case ast.ClassDef() | ast.FunctionDef() | ast.AsyncFunctionDef():
                yield statement.name
            case ast.ImportFrom(module=str(source), names=[ast.alias(name="*")]):
                yield from defined_names(import_module(source))
            case ast.Assign(targets=[target]) | ast.AnnAssign(target=target):
                yield from (node.id for node in ast.walk(target) if isinstance(node, ast.Name))


def main() -> None:
    lists = Path(__file__).parent.glob("public-names-*.txt")
    listed = {line.partition(":")[0] for path in lists for line in path.read_text().splitlines()}
    for module in map(import_module, sorted(listed.union(sys.argv[1:]))):
        names = {name for name in defined_names(module) if not name.startswith("_")}
        print(f"{module.__name__}:", *sorted(names))


if __name__ == "__main__":
    main()
