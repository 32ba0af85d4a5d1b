"""Tests servers that the harness starts on SSH machines, whose monotonic clocks differ by days."""

from __future__ import annotations

import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from harness.checker.checks.registry import TRACED
from harness.core.cluster.machine_clocks import REMOTE_TRACE
from harness.core.events import OperationEnded, RunEvent
from harness.core.results.outcome import RunOutcome
from harness.core.run import RunRecord
from harness.core.units import SECOND
from harness.core.verdict import Verdict
from harness.engine import PreparedRun
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from harness.series.job import found_by
from harness.traces.reader import read_trace
from tests.remote.conftest import Lab

pytestmark = pytest.mark.remote

STORE = Path(__file__).parents[2] / "examples/store"
LEFT = "ls -A /var/tmp /tmp /run /dev/shm | grep quorum; ps -e -o args | grep -E '[p]ython|[e]tcd '"


@pytest.fixture(autouse=True)
def nothing_stays(ssh_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    def left() -> set[tuple[str, str]]:
        found = ((it, ssh_lab.run(it, LEFT, check=False)) for it in ssh_lab.machines)
        return {(machine, line) for machine, text in found for line in text.splitlines()}

    monkeypatch.chdir(tmp_path)
    before = left()
    yield
    assert left() <= before


def prepared(**options: Any) -> PreparedRun:
    usual = {"hosts": "n1,n2,n3", "yes": True, "seed": 1, "nemesis": "none", "time_limit": 1}
    return prepare(spec_from(usual | options))


def run(**options: Any) -> RunRecord:
    return run_quietly(prepared(**options), Path("runs"))


def test_the_reference_raft_passes_all_checks_of_traces(ssh_lab: Lab) -> None:
    whole = prepared(nemesis="partition,kill,pause,clock", intensity="brutal", time_limit=6)
    # One fault of each kind is enough, and takes a third of the time.
    steps = {it.fault.kind: it for it in reversed(whole.plan.schedule)}.values()
    plan = replace(whole.plan, schedule=tuple(it for it in whole.plan.schedule if it in steps))
    record = run_quietly(replace(whole, plan=plan), Path("runs"))
    assert found_by(record) == ()
    assert {it.checker for it in record.results if it.verdict is Verdict.VALID} >= TRACED
    assert {it.kind for it in record.faults if it.undone} == {*plan.spec.nemeses}
    assert all(abs(span.start) < 600 * SECOND for span in record.roles)
    assert list(record.machine_clocks) == list(ssh_lab.machines)
    for node, clock in record.machine_clocks.items():
        true_ns = int(ssh_lab.run(node, "cat /proc/1/timens_offsets").split()[1]) * SECOND
        assert true_ns > 24 * 3600 * SECOND
        times = [it.t for it in read_trace(record.folder / "nodes" / node / REMOTE_TRACE)]
        assert max(abs(clock.to_harness(t) - (t - true_ns)) for t in times) <= clock.error_ns
        assert abs(clock.wall_offset_ns) <= clock.wall_error_ns < SECOND
    command = [sys.executable, "-m", "harness", "check", str(record.folder)]
    again = subprocess.run(command, capture_output=True, text=True, check=False)
    assert again.returncode == record.ending.exit_code, again


def test_a_bug_that_only_the_traces_show_is_found() -> None:
    record = run(bug="no-prevote", nemesis="partition:one", time_limit=6)
    assert found_by(record) == ("pre-vote",)


@pytest.mark.soak
def test_an_early_acknowledgement_is_found() -> None:
    record = run(bug="early-ack", nemesis="partition", time_limit=15, keep_going=True)
    assert "majority-commit" in found_by(record)


@pytest.mark.soak
def test_a_lost_machine_causes_no_violation(ssh_lab: Lab) -> None:
    """The other nodes acknowledge writes that n2 has on its disk, but not in its fetched trace."""
    with ExitStack() as stack:
        pulls = [ssh_lab.cable_pulled("n2")]

        def observe(event: RunEvent) -> None:
            if isinstance(event, OperationEnded) and event.at_ns > 3 * SECOND and pulls:
                stack.enter_context(pulls.pop())

        record = run_quietly(prepared(time_limit=5), Path("runs"), observe)
    assert record.ending.outcome is RunOutcome.COULD_NOT_RUN
    results = [it for it in record.results if it.checker in TRACED]
    assert {it.verdict for it in results} == {Verdict.UNKNOWN}
    assert all("the end of the trace of n2" in it.reason for it in results)


def test_the_files_of_a_command_are_copied() -> None:
    Path("bin").mkdir()
    Path("bin/start").write_text('#!/bin/sh\nid -un; wc -c <"$1"; cat "$2"; shift 2; exec "$@"\n')
    Path("bin/start").chmod(0o755)
    Path("large file").write_bytes(bytes(700_000))
    Path("store.py").write_text((STORE / "store.py").read_text())
    python = shlex.quote(sys.executable)
    record = run(
        hosts="sudoer@n1,plain@n2",
        server=f"bin/start 'large file' /etc/hostname {python} store.py --me {{address}}:8000 "
        "--nodes {nodes:8000}",
        client=str(STORE / "client.py"),
    )
    assert record.history.operations, record.ending
    assert record.logs["n1"].splitlines() == ["sudoer", "700000", "n1", "10.88.0.11:8000 serves"]
    assert record.logs["n2"].splitlines() == ["plain", "700000", "n2", "10.88.0.12:8000 serves"]


def test_servers_resolve_a_name_that_only_ssh_knows(ssh_lab: Lab) -> None:
    Path("config").write_text("Host one\nHostName n1\nHost *\nInclude /etc/ssh/ssh_config\n")
    script = "getent ahostsv4 one | head -1; exec python3 $0 --me $1 --nodes $2"
    Path("store.py").write_text((STORE / "store.py").read_text())
    hosts = ssh_lab.run("n2", "cat /etc/hosts")
    ssh_lab.run("n2", "mount --make-rshared /")
    record = run(
        hosts="one,sudoer@n2",
        ssh="ssh -F config",
        server=f"sh -c '{script}' store.py {{node}}:8000 {{nodes:{{node}}:8000}}",
        client=str(STORE / "client.py"),
    )
    assert record.history.operations, record.ending
    assert record.logs["n2"].split()[:3] == ["10.88.0.11", "STREAM", "one"]
    assert ssh_lab.run("n2", "cat /etc/hosts") == hosts


@pytest.mark.parametrize(
    ("server", "words"),
    [
        ("mystore", "n2: mystore is not installed."),
        (
            "/opt/mystore",
            "n2 does not start: its log ends with “cannot start /opt/mystore: No such",
        ),
    ],
)
def test_a_missing_program_is_one_line_with_the_host(server: str, words: str) -> None:
    ending = run(hosts="n2", server=server, client=str(STORE / "client.py")).ending
    assert ending.outcome is RunOutcome.COULD_NOT_RUN
    assert words in ending.sentence


@pytest.mark.soak
def test_a_built_in_target_starts_the_program_of_the_machine() -> None:
    record = run(target="etcd", nemesis="kill", time_limit=10)
    assert record.ending.outcome is RunOutcome.PASSED, record.ending
