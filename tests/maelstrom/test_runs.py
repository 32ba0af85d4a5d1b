"""Tests the verdicts of runs with small Maelstrom nodes in three languages."""

from __future__ import annotations

import shlex
import shutil
import signal
from pathlib import Path

import pytest

from harness.optional.maelstrom import target as maelstrom
from tests.cli.commands import harness, last_json, start, until
from tests.conftest import unavailable
from tests.support.audit import TOKEN, processes
from tests.support.doc_pages import blocks
from tests.support.load import (
    are_conclusive,
    first_fault_until,
    load_until,
    overload_ignored,
    without_report,
)
from tests.support.marks import every

pytestmark = pytest.mark.slow

NODES = Path(__file__).with_name("nodes")
BROADCAST, LIN_KV, UNIQUE_IDS = (
    str(NODES / name) for name in ("broadcast.py", "lin_kv.js", "unique_ids.sh")
)
(ECHO,) = [it for it in blocks("maelstrom.md") if it.startswith("import json")]
"""The node program of the first example in the documentation."""


def run(
    folder: Path, node: str, workload: str, nemesis: str, seconds: int, *more: str
) -> tuple[str, str]:
    """Runs the harness with a node program. Returns the verdict and the printed text."""
    with load_until(lambda calls: len(calls) >= 100), first_fault_until(are_conclusive):
        done = harness(
            *("run", "--maelstrom", node, "--workload", workload, "--nemesis", nemesis),
            *("--time-limit", str(seconds), "--seed", "1", "--json", *more),
            cwd=folder,
        )
    assert not list(folder.glob("runs/*/*/crash.txt"))
    return str(last_json(done)["verdict"]), done.stdout


def need_node_js() -> None:
    if not shutil.which("node"):
        unavailable("no Node.js is installed: apt-get install nodejs")


@pytest.mark.soak
def test_a_broadcast_with_retries_reaches_all_nodes(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(maelstrom, "SETTLE_S", 25)
    verdict, output = run(tmp_path, BROADCAST, "broadcast", "partition,loss", 5)
    assert verdict == "valid", output
    assert "leader was" not in output


@pytest.mark.soak
def test_a_broadcast_without_retries_loses_messages(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(maelstrom, "SETTLE_S", 0.5)
    with overload_ignored():
        verdict, output = run(tmp_path, f"{BROADCAST} once", "broadcast", "partition", 5)
    assert verdict == "invalid", output
    assert "acknowledged additions are missing at some nodes" in output


@pytest.mark.soak
@without_report()
def test_a_store_on_a_linearizable_service_passes(tmp_path: Path) -> None:
    need_node_js()
    verdict, output = run(tmp_path, f"{LIN_KV} lin-kv", "lin-kv", "kill:one,pause:one,slow", 6)
    assert verdict == "valid", output


@pytest.mark.soak  # The service decides at random which reads are stale.
def test_a_store_on_a_weak_service_is_not_linearizable(tmp_path: Path) -> None:
    need_node_js()
    verdict, output = run(tmp_path, f"{LIN_KV} lww-kv", "lin-kv", "none", 3)
    assert verdict == "invalid", output


@pytest.mark.soak
def test_ids_of_several_nodes(tmp_path: Path) -> None:
    verdict, output = run(tmp_path, UNIQUE_IDS, "unique-ids", "partition", 4, "--rate=40")
    assert verdict == "valid", output
    verdict, output = run(tmp_path, f"{UNIQUE_IDS} number", "unique-ids", "none", 1)
    assert verdict == "invalid", output


@pytest.mark.parametrize(
    ("fault", "verdict", "words"),
    every(
        2,
        [
            ("pass", "valid", "nothing wrong"),
            ("body['echo'] += '!'", "invalid", 'but the answer was "Please echo 4!"'),
            ("raise KeyError('four')", "invalid", "KeyError: 'four'"),
            ("print('got four')", "invalid", "Standard output is only for messages"),
        ],
    ),
)
@without_report()
def test_violations_of_the_protocol_are_blamed_on_the_node(
    fault: str, verdict: str, words: str, tmp_path: Path
) -> None:
    program = tmp_path / "node.py"
    before = "    answer = "
    assert before in ECHO
    wrong = f"    if body.get('echo') == 'Please echo 4':\n        {fault}\n"
    program.write_text(ECHO.replace(before, wrong + before))
    # Nodes that have ended never recover, so a long wait would show nothing more.
    more = ["--nodes=2", *["--recovery-timeout=5"] * (verdict == "invalid")]
    found, output = run(tmp_path, f"python3 {shlex.quote(str(program))}", "echo", "none", 1, *more)
    assert found == verdict, output
    assert words in " ".join(output.split())


def test_a_program_that_cannot_be_started(tmp_path: Path) -> None:
    (tmp_path / "node.py").write_text(ECHO)
    for node, why in (
        (f"{tmp_path}/node.py", "it is not executable (chmod +x it"),
        ("node.py", "no such program (for a file in this folder, write ./node.py)"),
    ):
        found, output = run(tmp_path, node, "echo", "none", 1)
        assert found == "environment"
        assert why in " ".join(output.split())


def test_a_node_that_prints_a_greeting_fails_at_once(tmp_path: Path) -> None:
    program = tmp_path / "node.sh"
    program.write_text("echo writes to $ANTITHESIS_SDK_LOCAL_OUTPUT\necho ready\ncat\n")
    found, output = run(tmp_path, f"sh {program}", "echo", "none", 60)
    assert found == "environment"
    assert "that is not a message: 'ready'. Standard output is only for messages" in " ".join(
        output.split()
    )


def test_nodes_end_with_the_harness(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(TOKEN, tmp_path.name)
    # This node does not notice that its standard input is closed.
    node = "sh -c 'cat; sleep 100'"
    harness_ = start("run", "--maelstrom", node, "--workload", "echo", cwd=tmp_path)
    until(lambda: len(processes(tmp_path.name)) > 6, 30, "the nodes run")
    harness_.send_signal(signal.SIGKILL)
    harness_.communicate()
    until(lambda: not processes(tmp_path.name), 10, "nothing is left")
