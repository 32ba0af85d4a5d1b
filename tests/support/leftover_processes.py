"""Finds the processes that the tests of this process have left."""

from __future__ import annotations

import os
import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from multiprocessing import forkserver, resource_tracker
from pathlib import Path

import pytest

MARK = "QUORUM_TEST_PROCESS"
"""The environment variable by which an orphan is recognised."""


@contextmanager
def none_left(patience_s: float = 30) -> Iterator[None]:
    """Fails if a child or an orphan outlives the block. A child that is not reaped counts too."""
    token = secrets.token_hex(8)
    earlier = _processes(token).keys()
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(MARK, token)
        yield
    # These two helpers of multiprocessing serve all tests, and end with this process.
    helpers = {forkserver._forkserver._forkserver_pid, resource_tracker._resource_tracker._pid}
    allowed, deadline = earlier | helpers, time.monotonic() + patience_s
    while left := [line for pid, line in _processes(token).items() if pid not in allowed]:
        if time.monotonic() >= deadline:
            pytest.fail("\n".join(["The tests left these processes:", *left]), pytrace=False)
        time.sleep(0.05)


def _processes(token: str) -> dict[int, str]:
    """Describes the children of this process, and all processes that have inherited the token."""
    found = {}
    for folder in Path("/proc").glob("[0-9]*"):
        name, _, fields = _read(folder / "stat").rpartition(") ")
        if not fields:
            continue  # It has just ended.
        parent = int(fields.split()[1])
        variables = _read(folder / "environ").split("\0")
        if parent == os.getpid() or f"{MARK}={token}" in variables:
            command = _read(folder / "cmdline").replace("\0", " ")[:200] or "ended, but not reaped"
            test = [line for line in variables if line.startswith("PYTEST_CURRENT_TEST=")]
            found[int(folder.name)] = " ".join([f"{name})", command, *test])
    return found


def _read(file: Path) -> str:
    with suppress(OSError):
        return file.read_text(errors="replace")
    return ""
