"""Tests that the harness finds known bugs of real systems.

It must find each bug, and must find nothing in a run without the bug.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.cli.commands import harness_process, need
from tests.support.packages import need_file

pytestmark = [pytest.mark.systems, pytest.mark.soak]

JARS = "/usr/share/java"
FILES = {
    "redis-sentinel": {"redis-server": "redis-server"},
    "zookeeper-sync": {
        "java": "default-jre-headless",
        f"{JARS}/zookeeper.jar": "libzookeeper-java",
        f"{JARS}/slf4j-simple.jar": "libslf4j-java",
    },
}


@pytest.mark.timeout(1800)
@pytest.mark.parametrize(
    ("name", "runtime"),
    [
        pytest.param("redis-sentinel", "netns", marks=pytest.mark.netns),
        pytest.param("zookeeper-sync", "docker", marks=pytest.mark.docker),
    ],
)
def test_a_defect_and_its_control(name: str, runtime: str, tmp_path: Path) -> None:
    need(runtime)
    for file, package in FILES[name].items():
        need_file(file, package)
    # At least 1 of 8 runs must find the bug. On a busy machine, a run has fewer faults and calls.
    options = ("--runtime", runtime, "--test-count", "8")
    done = harness_process("museum", name, *options, cwd=tmp_path, timeout_s=1500)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.splitlines()[-1].endswith("; control: valid")
