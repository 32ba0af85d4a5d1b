"""Runs of a real server whose answers are right, but which shows another sign of a defect."""

import re
import sys
from itertools import count

import pytest

from harness.core.verdict import ExitCode
from harness.engine.liveness import overload
from harness.store import load_run
from tests.cli.commands import harness, need
from tests.programs import moody_store

pytestmark = pytest.mark.netns

STORE = f"{sys.executable} {moody_store.__file__}"


def run(folder, server, *options):
    """Returns the command's result and its text. The stored run must give the same verdict."""
    need("netns")
    done = harness(
        *("run", f"--server={server}", f"--client={moody_store.__file__}:Client", "--seed=1"),
        *("--runtime=netns", "--nodes=1", "--nemesis=none", "--time-limit=2", "--rate=100"),
        *options,
        cwd=folder,
    )
    assert harness("check", "runs/latest", cwd=folder).returncode == done.returncode
    return done.returncode, " ".join(done.stdout.split())


def test_the_report_of_a_detector_is_a_violation(tmp_path):
    code, text = run(tmp_path, f"{STORE} {{data}} overflows")
    assert code == ExitCode.VIOLATION and "log.c:7:3" in text


@pytest.mark.soak
def test_an_error_exit_is_a_violation_although_a_loop_restarts_the_server(tmp_path):
    (tmp_path / "loop.sh").write_text(f'while :; do {STORE} "$1" gives-up; done')
    code, text = run(tmp_path, "sh loop.sh {data}")
    assert code == ExitCode.VIOLATION and moody_store.GIVING_UP in text


@pytest.mark.soak
def test_a_disk_error_excuses_no_report(tmp_path):
    options = "--nemesis=disk:io-error", "--intensity=brutal", "--time-limit=6"
    code, text = run(tmp_path, f"{STORE} {{data}} halts", *options)
    assert code == ExitCode.VIOLATION and "log.c:7:3" in text


@pytest.mark.soak
def test_ordinary_words_in_a_log_pass(tmp_path):
    assert run(tmp_path, f"{STORE} {{data}} chats")[0] == ExitCode.VALID


@pytest.mark.soak
def test_a_server_may_exit_while_its_primary_is_down(tmp_path):
    (tmp_path / "loop.sh").write_text(f'while :; do {STORE} "$@"; sleep 0.2; done')
    options = "--nodes=2", "--nemesis=kill:all", "--time-limit=15"
    code, text = run(tmp_path, "sh loop.sh {data} {node}", *options)
    assert code == ExitCode.VALID and moody_store.NO_PRIMARY in text, text


def test_a_logged_panic_is_a_doubt_until_it_is_accepted(tmp_path):
    code, text = run(tmp_path, server := f"{STORE} {{data}} panics")
    (doubt,) = load_run(tmp_path / "runs/latest").ending.doubts
    assert (code, doubt.nodes) == (ExitCode.UNKNOWN, ("n1",))
    assert re.findall(r"harness accept (\w+)", text) == [doubt.id]
    assert harness("accept", doubt.id, "--reason=harmless", cwd=tmp_path).returncode == 0
    code, text = run(tmp_path, server, "--seed=2")
    assert code == ExitCode.VALID and "harmless" in text


@pytest.mark.soak
def test_data_of_an_earlier_run_is_a_mistake_of_the_set_up(tmp_path):
    """A write may replace the old value of a register before any read. A counter keeps it."""
    counters = f"--client={moody_store.__file__}:Counters", "--workload=counter"
    (old := tmp_path / "old").mkdir()
    server = f"{STORE} {old} calm {{data}}"
    assert run(tmp_path, server, *counters)[0] == ExitCode.VALID
    code, text = run(tmp_path, server, *counters, "--seed=2")
    assert code == ExitCode.USAGE and "earlier run" in text


@pytest.mark.soak
@pytest.mark.parametrize(("step", "code"), [(1, ExitCode.ENVIRONMENT), (0, ExitCode.VIOLATION)])
def test_a_kill_for_lack_of_memory_is_not_the_fault_of_the_server(
    tmp_path, monkeypatch, step, code
):
    monkeypatch.setattr(overload, "_memory_kills", count(step=step).__next__)
    ended, text = run(tmp_path, f"{STORE} {{data}} is-killed", "--recovery-timeout=1")
    assert (ended, "Memory ran out" in text) == (code, bool(step))


@pytest.mark.soak
def test_a_restart_that_takes_longer_than_the_default_is_no_violation(tmp_path):
    options = "--nemesis=kill:for=1s", "--intensity=calm", "--time-limit=6"
    code, text = run(tmp_path, f"{STORE} {{data}} slow", *options)
    assert code in (ExitCode.VALID, ExitCode.INADEQUATE) and "was ready only" in text
