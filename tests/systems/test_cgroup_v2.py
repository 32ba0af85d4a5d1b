"""Tests resource limits on a real cgroup v2 hierarchy, whichever version this host has.

A User Mode Linux kernel runs as a process, with this host's files as its read-only root.
"""

from __future__ import annotations

import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests.cli.commands import ROOT
from tests.packages import need_file

pytestmark = pytest.mark.systems


def test_limits_work_and_leave_everything_as_it_was(tmp_path):
    need_file("linux.uml", "user-mode-linux")
    guest = shlex.join(
        [sys.executable, "-B", "-S", str(Path(__file__).with_name("cgroup_v2_guest.py"))]
    )
    init = tmp_path / "init"
    init.write_text(
        f"#!/bin/sh\nPYTHONPATH={shlex.quote(str(ROOT))} {guest} 2>&1\n"
        "echo o >/proc/sysrq-trigger; exec sleep 60\n"
    )
    init.chmod(0o755)
    options = f"mem=512M rootfstype=hostfs ro con=null con0=null,fd:1 quiet uml_dir={tmp_path}"
    done = subprocess.run(
        ["linux.uml", *options.split(), f"init={init}"],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=240,
        check=False,
        start_new_session=True,  # The kernel ends by signalling its process group.
    )
    assert "passed" in done.stdout.split(), done.stdout + done.stderr
