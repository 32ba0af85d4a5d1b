"""Whole runs in which the set-up is the cause of a violation."""

import shlex
import sys

import pytest

from harness.core.results import causes
from harness.core.verdict import ExitCode
from harness.store import load_run
from tests.cli.commands import harness, need
from tests.programs import lone_store

pytestmark = [pytest.mark.netns, pytest.mark.soak]


def run(out, arguments, options, client="Client"):
    need("netns")
    harness(
        "run",
        f"--server={shlex.join([sys.executable, lone_store.__file__])} {arguments}",
        f"--client={lone_store.__file__}:{client}",
        f"--out={out}",
        *f"--runtime netns --rate 60 {options}".split(),
        cwd=out,
    )
    return load_run(out / "latest").ending


@pytest.mark.parametrize("port", [8000, 8001])
def test_a_wrong_port_is_told_from_a_broken_replication(tmp_path, port):
    options = "--nodes 3 --nemesis none --time-limit 2"
    ending = run(tmp_path, f"{{data}}/rows {{peers...:{port}}}", options)
    assert ending.exit_code is (ExitCode.VIOLATION if port == lone_store.PORT else ExitCode.USAGE)


@pytest.mark.parametrize("workload", ["append", "counter"])
def test_data_outside_the_nodes_folder_is_named(tmp_path, workload):
    options = f"--nodes 1 --nemesis none --time-limit 2 --workload {workload}"
    rows = tmp_path / "rows"
    # Only a run with the same seed has the same keys.
    endings = [run(tmp_path, rows, f"{options} --seed {seed}") for seed in (1, 2, 2)]
    assert [ending.exit_code for ending in endings] == [0, 0, ExitCode.USAGE]
    assert "{data}" in endings[-1].sentence


@pytest.mark.parametrize("workload", ["append", "counter"])
def test_retries_are_named(tmp_path, workload):
    options = f"--nodes 1 --nemesis lost-responses --time-limit 20 --workload {workload}"
    ending = run(tmp_path, "{data}/rows", options, "RetryingClient")
    assert {defect.cause_id for defect in ending.findings} == {causes.APPLIED_TWICE}
