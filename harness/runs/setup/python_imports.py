"""Finds the files that Python code imports, without running it."""

from __future__ import annotations

import ast
import sys
import warnings
from collections.abc import Iterable, Iterator
from contextlib import suppress
from importlib.machinery import all_suffixes
from importlib.util import find_spec
from pathlib import Path


def imported_by(file: Path, text: str, roots: Iterable[Path]) -> Iterator[Path]:
    """The modules that a file imports. ``roots`` are searched besides the file's own folder."""
    try:
        with warnings.catch_warnings(action="ignore"):
            tree = ast.parse(text)
    except (SyntaxError, ValueError, RecursionError):
        return  # The run reports the mistake.
    folders = file.parent, *roots
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            for alias in node.names:
                yield from module_files(alias.name, folders)
        elif isinstance(node, ast.ImportFrom):
            for alias in node.names:  # Each name may be a module of its own.
                name = ".".join(filter(None, (node.module, alias.name)))
                if node.level:
                    yield from _below(file.parent.joinpath(*[".."] * (node.level - 1)), name)
                else:
                    yield from module_files(name, folders)


def module_files(name: str, roots: Iterable[Path]) -> Iterator[Path]:
    """The files of a module and of the packages around it. An installed package is one folder."""
    top = name.partition(".")[0]
    if top == "harness":  # In its checkout it looks like the user's code, and would take minutes.
        return
    yield from (own := [file for root in roots for file in _below(root, name)])
    if own or top in ("__main__", *sys.stdlib_module_names):
        return
    for place in _places(top):
        is_installed = not {"site-packages", "dist-packages"}.isdisjoint(place.parts)
        yield from [place] if is_installed else _below(place.parent, name)


def _below(folder: Path, name: str) -> Iterator[Path]:
    for part in name.split("."):
        candidates = [folder / f"{part}{suffix}" for suffix in all_suffixes()]
        folder /= part
        yield from filter(Path.is_file, (*candidates, folder / "__init__.py"))


def _places(top: str) -> list[Path]:
    """Where this interpreter finds a top-level module or package."""
    with suppress(ImportError, ValueError):
        if spec := find_spec(top):
            file = [spec.origin] if spec.origin and spec.has_location else []
            return [*map(Path, spec.submodule_search_locations or file)]
    return []
