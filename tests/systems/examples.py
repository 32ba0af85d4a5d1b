"""Runs the commands that the files in ``examples/`` describe."""

from __future__ import annotations

import ast
import os
import re
import subprocess
import sys
from pathlib import Path

from tests.cli.commands import ROOT, SLOW_START, environment, need
from tests.support.packages import need_programs


def run(example: str, more: str, folder: Path, runtime: str = "netns") -> tuple[int, str]:
    """Runs the commands of an example's docstring in a shell, with more options for the last one.

    Returns the exit code and the output.
    """
    need(runtime)
    file = ROOT / "examples" / (example if example.endswith(".py") else f"{example}/client.py")
    text = ast.get_docstring(ast.parse(file.read_text()))
    commands = (text or "").partition("\n\n")[2]
    for origin in re.findall(r"harness get ([^)]+)", commands):
        need_programs(origin)
    (folder / "examples").unlink(missing_ok=True)
    (folder / "examples").symlink_to(ROOT / "examples")
    done = subprocess.run(
        ["sh", "-c", f"{commands} --runtime {runtime} {SLOW_START} {more}"],
        env={**environment(), "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"},
        cwd=folder,
        capture_output=True,
        text=True,
        check=False,
    )
    assert not done.stderr, done.stdout + done.stderr
    return done.returncode, " ".join(done.stdout.split())
