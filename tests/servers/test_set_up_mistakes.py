"""Whole runs in which the set-up is the cause of a violation."""

import shlex
import sys

import pytest

from harness.core.results import causes
from harness.store import load_run
from tests.cli.commands import harness, need
from tests.programs import lone_store

pytestmark = [pytest.mark.netns, pytest.mark.soak]


def causes_of(out, arguments, options, client="Client"):
    need("netns")
    harness(
        "run",
        f"--server={shlex.join([sys.executable, lone_store.__file__])} {arguments}",
        f"--client={lone_store.__file__}:{client}",
        f"--out={out}",
        *f"--runtime netns --rate 60 {options}".split(),
        cwd=out,
    )
    return {defect.cause_id for defect in load_run(out / "latest").ending.defects}


@pytest.mark.parametrize("port", [8000, 8001])
def test_a_wrong_port_is_told_from_a_broken_replication(tmp_path, port):
    options = "--nodes 3 --nemesis none --time-limit 2"
    found = causes_of(tmp_path, f"{{data}}/rows {{peers...:{port}}}", options)
    assert found
    assert (causes.SEPARATE_NODES in found) is (port != lone_store.PORT)


@pytest.mark.parametrize("workload", ["append", "counter"])
def test_data_outside_the_nodes_folder_is_named(tmp_path, workload):
    options = f"--nodes 1 --nemesis none --time-limit 2 --workload {workload}"
    rows = tmp_path / "rows"
    assert causes_of(tmp_path, rows, f"{options} --seed 1") == set()
    # Only a run with the same seed has the same keys.
    assert causes_of(tmp_path, rows, f"{options} --seed 2") == set()
    assert causes_of(tmp_path, rows, f"{options} --seed 2") == {causes.LEFTOVER_DATA}


@pytest.mark.parametrize("workload", ["append", "counter"])
def test_retries_are_named(tmp_path, workload):
    options = f"--nodes 1 --nemesis lost-responses --time-limit 20 --workload {workload}"
    assert causes_of(tmp_path, "{data}/rows", options, "RetryingClient") == {causes.APPLIED_TWICE}
