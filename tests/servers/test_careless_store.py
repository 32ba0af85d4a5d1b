"""Real runs in which one kind of call fails, the server is slow or early, or the client is wrong.

``tests/unit/engine/test_kinds_of_call.py`` and ``tests/clients/test_answers.py`` have the same
cases without a real clock.
"""

import sys

import pytest

from harness.core.verdict import ExitCode
from tests.cli.commands import harness, need
from tests.programs import careless_store, early_raft

pytestmark = [pytest.mark.netns, pytest.mark.soak]

KILL = "--nemesis=kill:for=3s --time-limit=10"


@pytest.mark.parametrize(
    ("mode", "client", "options", "code", "words"),
    [
        ("cas-dies", "Client", f"{KILL} --recovery-timeout=3", ExitCode.VIOLATION, "served a cas"),
        ("cas-never", "Client", "--time-limit=3", ExitCode.INADEQUATE, "the index is closed"),
        ("serves-early", "Client", KILL, ExitCode.VIOLATION, "returned old data"),
        ("slow", "Client", "--time-limit=25", ExitCode.VALID, "far below --rate 100"),
        ("correct", "Pair", "--time-limit=3", ExitCode.USAGE, "cas returned (True,"),
        ("correct", "Swallows", KILL, ExitCode.USAGE, "the client's read answered"),
    ],
)
def test_the_verdict_blames_the_right_side(tmp_path, mode, client, options, code, words):
    need("netns")
    file = careless_store.__file__
    faults = [] if "--nemesis" in options else ["--nemesis=none"]
    done = harness(
        *("run", f"--server={sys.executable} {file} {{data}} {mode}", f"--client={file}:{client}"),
        *("--runtime=netns", "--nodes=1", "--seed=1", *faults, *options.split()),
        cwd=tmp_path,
    )
    assert done.returncode == code, done.stdout
    assert words in " ".join(done.stdout.split())
    assert harness("check", "runs/latest", cwd=tmp_path).returncode == code


def test_a_walk_finds_a_node_that_answers_before_it_has_its_data(tmp_path):
    need("netns")
    file = early_raft.__file__
    server = (
        f"{sys.executable} {file} {{data}} --node {{node}} --peers {{nodes:{{node}}={{address}}}}"
    )
    done = harness(
        *("run", f"--server={server}", f"--client={file}", "--runtime=netns", "--nodes=3"),
        *("--nemesis=walk", "--time-limit=20", "--seed=1"),
        cwd=tmp_path,
    )
    assert done.returncode == ExitCode.VIOLATION, done.stdout
    assert "returned old data" in done.stdout
