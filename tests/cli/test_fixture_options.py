"""Tests that the fixture ``harness_options`` has the types that it had in version 0.1."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.cli.in_process import pytest_in_process

FILE = """
[target]
nodes = "3"
ready-timeout = "1m"
[run]
runtime = "sim"
time-limit = "4s"
nemesis = "partition,kill"
rate = 20
election-timeout = [100, 300]
out = "kept"
test-count = 1
swarm = false
"""

TEST = """
from pathlib import Path

def test(harness_options, cluster):
    assert repr(harness_options) == repr(dict(
        nodes=3, ready_timeout=60.0, runtime="sim", time_limit=4.0, nemesis=("partition", "kill"),
        rate=20.0, election_timeout=(100, 300), out=Path("kept"), test_count=1, swarm=False,
    ))
    assert "kept" in cluster.run("none", seed=1).folder.parts
"""


@pytest.mark.slow
def test_the_values_of_the_file_are_converted(tmp_path: Path) -> None:
    (tmp_path / "harness.toml").write_text(FILE)
    (tmp_path / "test_it.py").write_text(TEST)
    done = pytest_in_process(tmp_path)
    assert done.returncode == 0, done.stdout
