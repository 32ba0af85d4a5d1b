"""Tests the check for crashes with real processes."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

import harness
from harness.core import findings
from harness.store import load_run
from tests import services
from tests.cli.commands import need
from tests.support.load import without_live_check, without_report

pytestmark = pytest.mark.netns

CRASHES_ONCE = """
import os, runpy, sys

# Only the first server that is restarted crashes.
if os.path.exists("started") and not os.path.exists({once!r}):
    open({once!r}, "w").close()
    raise KeyError("entry 7")
open("started", "w").close()
sys.path.insert(0, {folder!r})
runpy.run_path({folder!r} + "/store.py", run_name="__main__")
"""


@pytest.mark.soak
def test_a_crash_is_found_although_a_fault_restarts_the_server(tmp_path: Path) -> None:
    need("netns")
    script = tmp_path / "server.py"
    script.write_text(CRASHES_ONCE.format(once=str(tmp_path / "once"), folder=str(services.HERE)))
    options = services.options("store", bug=False)
    options["server"] = f"{sys.executable} {script} {{address}} {{peers:7000}} {{data}}"
    options |= {"nemesis": "restart:rolling-kill", "time_limit": 5, "rate": 20, "concurrency": 3}
    with without_live_check(), without_report():
        harness.run(**options, seed=1, out=tmp_path)
    results = load_run(tmp_path / "latest").results
    (crash,) = (it for result in results for it in result.anomalies)
    assert crash.kind == findings.SERVER_CRASHED
    assert "KeyError: 'entry 7'" in crash.sentence
