"""Finds the files that Python code imports, without running it."""

from __future__ import annotations

import ast
import os
import sys
import warnings
from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from importlib.machinery import all_suffixes
from importlib.util import find_spec
from pathlib import Path


class PythonImports:
    """One search. A large project has many imports and many folders, so each is looked at once."""

    def __init__(self) -> None:
        self._roots_with: defaultdict[str, dict[Path, None]] = defaultdict(dict)
        """For the name of a top-level module, the roots that may have it."""
        self._roots: set[Path] = set()
        self._names_in = cache(_names_in)
        self._module_in = cache(_module_in)
        self._places = cache(_places)

    def add_root(self, folder: Path) -> None:
        """Adds a folder from which Python may import."""
        if folder not in self._roots:
            self._roots.add(folder)
            for name in self._names_in(folder):
                self._roots_with[name][folder] = None

    def imported_by(self, file: Path, text: str) -> Iterator[Path]:
        """The modules that a file imports, from its own folder or from a root."""
        try:
            with warnings.catch_warnings(action="ignore"):
                tree = ast.parse(text)
        except (SyntaxError, ValueError, RecursionError):
            return  # The run reports the mistake.
        for node in ast.walk(tree):
            if isinstance(node, ast.Import):
                for alias in node.names:
                    yield from self.module_files(alias.name, file.parent)
            elif isinstance(node, ast.ImportFrom):
                for alias in node.names:  # Each name may be a module of its own.
                    name = ".".join(filter(None, (node.module, alias.name)))
                    if node.level:
                        package = file.parent.joinpath(*[".."] * (node.level - 1))
                        yield from self._below(package, name)
                    else:
                        yield from self.module_files(name, file.parent)

    def module_files(self, name: str, folder: Path) -> Iterator[Path]:
        """The files of a module and of the packages around it, in ``folder`` or in a root.

        An installed package is one folder.
        """
        top = name.partition(".")[0]
        if top == "harness":  # It is not the user's code, even if it is used from a checkout.
            return
        roots = folder, *self._roots_with[top]
        yield from (own := [file for root in roots for file in self._below(root, name)])
        if own or top == "__main__" or top in sys.stdlib_module_names:
            return
        for place in self._places(top):
            is_installed = not {"site-packages", "dist-packages"}.isdisjoint(place.parts)
            yield from [place] if is_installed else self._below(place.parent, name)

    def _below(self, folder: Path, name: str) -> Iterator[Path]:
        for part in name.split("."):
            if part not in self._names_in(folder):
                return
            yield from self._module_in(folder, part)
            folder /= part


def _names_in(folder: Path) -> frozenset[str]:
    """The names of a folder's entries, without their endings."""
    with suppress(OSError):
        return frozenset(name.partition(".")[0] for name in os.listdir(folder))  # noqa: PTH208
    return frozenset()


def _module_in(folder: Path, name: str) -> list[Path]:
    candidates = [folder / f"{name}{suffix}" for suffix in all_suffixes()]
    return [*filter(os.path.isfile, (*candidates, folder / name / "__init__.py"))]


def _places(top: str) -> list[Path]:
    """Where this interpreter finds a top-level module or package."""
    with suppress(ImportError, ValueError):
        if spec := find_spec(top):
            file = [spec.origin] if spec.origin and spec.has_location else []
            return [*map(Path, spec.submodule_search_locations or file)]
    return []
