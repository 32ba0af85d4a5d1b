"""Lets tests use pytest and other packages without a new process, which needs seconds."""

from __future__ import annotations

import io
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import chdir, contextmanager, redirect_stdout
from pathlib import Path
from unittest.mock import patch

import pytest

from harness import pytest_plugin
from harness.core import plugins as entry_points
from harness.runs.plan import plugins
from tests.cli.commands import environment

WITHOUT = ("faulthandler", "threadexception", "unraisableexception")
"""Parts of pytest that would take over the hooks of the outer session."""


@contextmanager
def _importing_from(folder: Path) -> Iterator[None]:
    """Python finds the modules of the folder in this block, and forgets them afterwards."""
    with pytest.MonkeyPatch.context() as patches:
        patches.syspath_prepend(folder)
        try:
            yield
        finally:
            for file in folder.glob("*.py"):
                sys.modules.pop(file.stem, None)


@contextmanager
def with_packages(site: Path) -> Iterator[None]:
    """The harness finds the packages that ``install`` has put into ``site``."""

    def forget() -> None:
        for cached in (entry_points._installed, entry_points._group, plugins.load):
            cached.cache_clear()

    with _importing_from(site):
        forget()
        try:
            yield
        finally:
            forget()


def pytest_in_process(folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Runs the test files of a folder with the harness's plug-in, and with no other one."""
    variables = environment() | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    options = ["-q", "--capture=sys", "--assert=plain", *(f"-pno:{name}" for name in WITHOUT)]
    with (
        patch.dict(os.environ, variables, clear=True),
        _importing_from(folder),
        chdir(folder),
        redirect_stdout(io.StringIO()) as output,
    ):
        code = pytest.main([*options, *arguments], plugins=[pytest_plugin])
    return subprocess.CompletedProcess(arguments, code, output.getvalue())
