"""Installs one side of a comparison: a commit with its settings."""

from __future__ import annotations

import ast
import shlex
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.errors import UsageError
from measurement import ROOT

WORKING_TREE = "."


@dataclass(frozen=True)
class Side:
    """``packages`` is the folder with its harness, and ``options`` are those of its suites."""

    name: str
    commit: str
    packages: Path
    options: Sequence[str]


def install(name: str, packages: Path) -> Side:
    """Installs a copy with its own entry points. Later edits do not change the measurement."""
    revision, *settings = shlex.split(name) or [""]
    commit = _commit(revision)
    with TemporaryDirectory() as folder:
        source = Path(folder)
        subprocess.run(["tar", "-xC", source], input=_archive(revision), check=True)
        for setting in settings:
            if not setting.startswith("-"):
                set_constant(source, setting)
        command = [sys.executable, "-m", "uv", "pip", "install", "--quiet", "--no-deps"]
        command += ["--python", sys.executable, "--compile-bytecode", "--target", str(packages)]
        subprocess.run([*command, source], check=True)
    return Side(name, commit, packages, [word for word in settings if word.startswith("-")])


def _commit(revision: str) -> str:
    what = "--dirty=-modified" if revision == WORKING_TREE else revision
    command = ["git", "describe", "--always", "--abbrev=8", "--exclude=*", what]
    described = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if described.returncode:
        raise UsageError(f"There is no commit {revision!r}. Name one, or . for the working tree.")
    return described.stdout.strip()


def _archive(revision: str) -> bytes:
    if revision != WORKING_TREE:
        return subprocess.check_output(["git", "archive", revision], cwd=ROOT)
    listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    files = subprocess.check_output(listing, cwd=ROOT)
    command = ["tar", "-c", "--null", "--ignore-failed-read", "--files-from=-"]
    return subprocess.check_output(command, cwd=ROOT, input=files)


def set_constant(source: Path, setting: str) -> None:
    """Applies ``FILE:NAME=VALUE`` to the source, so that each import sees the new value."""
    file, _, assignment = setting.partition(":")
    name, _, value = assignment.partition("=")
    path = source / file
    try:
        if not path.resolve().is_relative_to(source.resolve()):
            raise FileNotFoundError(path)
        module = ast.parse(path.read_text())
        expression = ast.parse(value, mode="eval").body
    except (OSError, SyntaxError):
        raise UsageError(
            f"{setting} is no setting. Write --OPTION=VALUE, or FILE:NAME=VALUE with a path "
            "relative to the repository and a Python expression."
        ) from None
    for statement in module.body:
        match statement:
            case ast.Assign(targets=[ast.Name(found)]) | ast.AnnAssign(target=ast.Name(found)):
                if found == name:
                    statement.value = expression
                    path.write_text(ast.unparse(module))
                    return
    raise UsageError(f"{file} has no assignment to {name} alone. Name another constant.")
