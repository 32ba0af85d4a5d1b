"""``harness run --hosts … --pid-file``, with a PostgreSQL that belongs to a user without sudo."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.core.verdict import ExitCode
from tests.cli.commands import harness_process, start, until
from tests.remote.conftest import Lab
from tests.remote.hosts import AGENTS, RUN, assert_passed, damage, faults_of, output, refusal

pytestmark = [pytest.mark.remote, pytest.mark.soak]

FOLDER = "/home/plain/postgresql"
PID_FILE = f"{FOLDER}/postmaster.pid"
PLAIN = ("--sql-variety", "none")  # Other statements find bugs of older versions of PostgreSQL.
SQL = (
    "run",
    "--yes",
    *PLAIN,
    "--hosts",
    "plain@n2",
    "--pid-file",
    PID_FILE,
    "--seed",
    "1",
    "--sql",
)
URL = "postgresql://plain@{address:5432}/postgres"


def as_plain(shell: str) -> None:
    subprocess.run(["ssh", "plain@n2", shell], check=True, stdout=subprocess.DEVNULL)


@pytest.fixture(scope="module")
def pg_ctl(ssh_lab: Lab) -> Iterator[str]:
    """The command that controls the server, without its last word."""
    programs = max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None)
    if programs is None:
        pytest.skip("PostgreSQL is not installed")
    options = "-h 0.0.0.0 -k /home/plain -c deadlock_timeout=50"
    command = f"{programs.parent}/pg_ctl -D {FOLDER} -l {FOLDER}/log -o '{options}'"
    try:
        as_plain(f"{programs} --auth=trust --no-locale {FOLDER}")
        as_plain(f"echo host all all samenet trust >>{FOLDER}/pg_hba.conf")
        yield command
    finally:
        as_plain(f"{command} -m immediate stop; rm -r {FOLDER}")


@pytest.fixture
def start_command(pg_ctl: str) -> str:
    as_plain(f"{pg_ctl} status || {pg_ctl} start")
    return f"{pg_ctl} start"


def test_postgresql_passes(ssh_lab: Lab, start_command: str, tmp_path: Path) -> None:
    options = ("--start-command", start_command, "--nemesis", "kill,pause,restart")
    done = harness_process(*SQL, URL, *options, "--time-limit", "25", cwd=tmp_path)
    assert_passed(done)
    assert {it["kind"] for it in faults_of(tmp_path) if it["took_effect"]["holds"]} >= {
        "kill",
        "pause",
    }
    assert "ready to accept connections" in (tmp_path / "runs/latest/nodes/n2/log.txt").read_text()
    assert "n2" not in damage(ssh_lab, "postgres")


@pytest.mark.usefixtures("start_command")
def test_read_committed_is_not_serializable(tmp_path: Path) -> None:
    levels = ("--isolation", "read-committed", "--promise", "serializable")
    done = harness_process(*SQL, URL, *levels, "--nemesis", "pause", cwd=tmp_path)
    assert done.returncode == ExitCode.VIOLATION, done.stdout
    assert "The harness played the script" in done.stdout


@pytest.mark.usefixtures("start_command")
def test_a_kill_needs_a_start_command(tmp_path: Path) -> None:
    assert "no --start-command" in refusal(*SQL, URL, "--nemesis", "kill", cwd=tmp_path)


def test_a_wrong_start_command_is_no_violation(
    ssh_lab: Lab, start_command: str, tmp_path: Path
) -> None:
    options = ("--start-command", "exit 3", "--nemesis", "kill")
    done = harness_process(*SQL, URL, *options, "--time-limit", "8", cwd=tmp_path)
    assert done.returncode == ExitCode.ENVIRONMENT, done.stdout
    assert "exit status 3" in output(done).partition("COULD NOT RUN")[2]
    as_plain(start_command)
    assert "kill of n2" in output(harness_process("clean", "--hosts", "plain@n2", cwd=tmp_path))
    assert "n2" not in damage(ssh_lab, "postgres")


@pytest.mark.usefixtures("start_command")
def test_a_server_that_is_stopping_is_started_again(ssh_lab: Lab, tmp_path: Path) -> None:
    """The clients use PostgreSQL, but the faults hit a script that never completes its stop."""
    script = (
        "trap 'touch /run/slow.stopping' TERM; echo $$ >/run/slow.pid; while :; do sleep 1; done"
    )
    options = ("--hosts", "n2", "--pid-file", "/run/slow.pid", "--nemesis", "restart:orderly")
    try:
        ssh_lab.run("n2", "cat >/run/slow.sh; setsid -f sh /run/slow.sh >&- 2>&-", stdin=script)
        first = ssh_lab.run("n2", "until grep . /run/slow.pid; do sleep 0.05; done")
        with start(*SQL, URL, *options, "--start-command", "sh /run/slow.sh", cwd=tmp_path) as run:
            try:
                ssh_lab.run("n2", "until [ -e /run/slow.stopping ]; do sleep 0.05; done")
            finally:
                run.kill()
        until(lambda: not ssh_lab.run("n2", AGENTS, check=False), 60, "the agent ends")
        assert ssh_lab.run("n2", "pgrep --pidfile /run/slow.pid") != first
    finally:
        ssh_lab.run("n2", "kill -KILL $(cat /run/slow.pid); rm /run/slow.*", check=False)


@pytest.mark.parametrize(
    ("made", "words"),
    [
        ("echo 1 >$file", "includes init or the harness's own connection"),
        ("sh -c 'echo $$' >$file", "has no running process"),
        ("pgrep journal >$file; touch -d yesterday $file", "is older than the process"),
        ("echo words >$file", "does not begin with a process ID"),
        ("true", "No such file or directory (/run/server.pid)"),
    ],
)
def test_a_wrong_pid_file_is_refused(ssh_lab: Lab, tmp_path: Path, made: str, words: str) -> None:
    options = ("--hosts", "n1", "--pid-file", "/run/server.pid", "--nemesis", "pause")
    try:
        ssh_lab.run("n1", f"file=/run/server.pid; {made}")
        assert words in refusal(*RUN, *options, cwd=tmp_path)
    finally:
        ssh_lab.run("n1", "rm -f /run/server.pid")
