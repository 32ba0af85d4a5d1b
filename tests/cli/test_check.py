"""Tests the verdicts, exit codes and output of ``harness check``.

The tests check histories and stored runs.
"""

from __future__ import annotations

import json
import os
import random
import signal
import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest

from harness.cli import main
from harness.core.faults import Proof
from harness.core.operations import Event
from harness.core.verdict import ExitCode
from harness.store import Header, HistoryWriter, load_run
from tests.cli.commands import command, environment, harness, install, start
from tests.cli.files import TOOK_EFFECT, answered, stored_run
from tests.cli.in_process import with_packages
from tests.property.samples import register_events

pytestmark = pytest.mark.slow


def history(path: Path, events: Iterable[Event], model: str | None = None) -> Path:
    writer = HistoryWriter(path, Header(model=model, nodes=("n1", "n2", "n3")))
    for event in events:
        writer.write(event)
    writer.close()
    return path


@pytest.fixture
def good(tmp_path: Path) -> Path:
    return history(tmp_path / "good.jsonl", register_events(random.Random(1), 60, ("a", "b")))


@pytest.fixture
def bad(tmp_path: Path) -> Path:
    return history(tmp_path / "bad.jsonl", answered(("write", 1), ("write", 2), ("read", 1)))


def test_a_stale_read_can_keep_a_weaker_promise(
    bad: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """A process reads 1 after it wrote 2.

    This violates the promise ``read-your-writes``, but not ``monotonic-reads``.
    """
    for promise, code in (("monotonic-reads", 0), ("read-your-writes", 1)):
        assert main(["check", str(bad), "--promise", promise, "--last-reads", "ordinary"]) == code
    output = " ".join(capsys.readouterr().out.split())
    assert "operations satisfy monotonic reads; they are not linearizable" in output
    assert "Read your writes broken in k: process 0 wrote 2 and then read 1" in output


@pytest.fixture
def empty(tmp_path: Path) -> Path:
    return history(tmp_path / "empty.jsonl", [])


def objects(text: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in text.splitlines()]


# The words in JSON, and the words that the console shows instead.
DISPLAYED = {
    "valid": "PASSED",
    "invalid": "BROKEN",
    "inadequate": "INCONCLUSIVE",
    "unknown": "UNDECIDED",
}


@pytest.mark.parametrize(
    ("name", "code", "verdict"),
    [("good", 0, "valid"), ("bad", 1, "invalid"), ("empty", 4, "inadequate")],
)
def test_each_verdict_has_its_exit_code(
    name: str,
    code: int,
    verdict: str,
    request: pytest.FixtureRequest,
    capsys: pytest.CaptureFixture[str],
) -> None:
    path: Path = request.getfixturevalue(name)
    assert main(["check", str(path)]) == code
    out = capsys.readouterr()
    assert out.err == ""
    assert str(path) in out.out
    assert f" {DISPLAYED[verdict]}  " in out.out
    assert main(["check", "--json", str(path)]) == code
    (data,) = objects(capsys.readouterr().out)
    assert (data["path"], data["verdict"], data["exit_code"]) == (str(path), verdict, code)
    judged = {"good": "valid", "bad": "invalid", "empty": "unknown"}[name]
    assert data["checkers"]["linearizable"]["verdict"] == judged
    assert data["checkers"]["linearizable"]["reason"]
    assert data["check_ms"] >= 0
    model = "cas-register" if name == "good" else "register"
    assert data["model"] == f"{model}:initial=any"
    assert data["operations"] == {"good": 31, "bad": 3, "empty": 0}[name]


def test_a_violation_is_explained(bad: Path, capsys: pytest.CaptureFixture[str]) -> None:
    main(["check", str(bad)])
    out = capsys.readouterr().out
    assert "✕ BROKEN" in out
    assert "1" in out and "2" in out
    main(["check", "--json", str(bad)])
    (data,) = objects(capsys.readouterr().out)
    (anomaly,) = data["checkers"]["linearizable"]["anomalies"]
    assert anomaly["culprit"] == 4
    assert data["sentence"].lower().endswith(anomaly["sentence"].lower())
    assert anomaly["key"] == "k"


def test_several_paths_are_judged_in_order_even_if_one_is_unreadable(
    good: Path, bad: Path, empty: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    broken = tmp_path / "broken.jsonl"
    broken.write_text("what?\n")
    paths = [str(path) for path in (empty, broken, good, bad, tmp_path / "nowhere")]
    assert main(["check", "--json", *paths]) == ExitCode.VIOLATION
    out = capsys.readouterr()
    found = objects(out.out)
    assert [item["path"] for item in found] == paths
    assert [item["verdict"] for item in found] == [
        "inadequate",
        "error",
        *("valid", "invalid"),
        "error",
    ]
    assert [item["exit_code"] for item in found] == [4, 2, 0, 1, 2]
    complaints = out.err.splitlines()
    assert len(complaints) == 2
    assert complaints[0].startswith(f"harness: {broken}:1:1: expected a history")
    # Without a violation, unreadable input decides the exit code.
    assert main(["check", "--json", *paths[:3]]) == ExitCode.USAGE
    assert main(["check", "--json", paths[0], paths[2]]) == ExitCode.INADEQUATE


def test_the_model_option_overrides_the_header(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = history(tmp_path / "h", answered(("read", 7), ("write", 8)), model="register:initial=7")
    assert main(["check", "--json", str(path)]) == 0
    assert main(["check", "--json", str(path), "--model", "register"]) == 1
    models = [item["model"] for item in objects(capsys.readouterr().out)]
    assert models == ["register:initial=7", "register"]


@pytest.mark.parametrize(
    ("calls", "model"),
    [
        ([("write", 1), ("read", 1)], "register"),
        ([("append", 1), ("read", (1,))], "kv-append"),
        ([("put", "x"), ("delete", None), ("read", None)], "kv"),
    ],
)
def test_the_functions_of_a_history_determine_its_model(
    calls: list[tuple[str, Any]], model: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = history(tmp_path / "h", answered(*calls))
    assert main(["check", "--json", str(path)]) == 0
    assert objects(capsys.readouterr().out)[0]["model"] == f"{model}:initial=any"


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (["--model", "rigester"], "unknown model 'rigester'"),
        (["--model", "register:colour=1"], "has no option"),
        (["--model", "counter"], "has only: add, inc, increment, read"),
        (["--format", "edn"], "expected"),
        (["--timeout", "0"], "--timeout must be more than 0"),
        (["--html", "/nowhere/at/all.html"], "/nowhere/at/all.html: No such file"),
    ],
)
def test_wrong_options_give_one_line(
    arguments: list[str], words: str, bad: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["check", str(bad), *arguments]) == ExitCode.USAGE
    out = capsys.readouterr()
    assert words in out.err
    assert len(out.err.splitlines()) == 1


def test_an_ambiguous_history_needs_a_named_model(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = history(tmp_path / "h", answered(("add", 1)))
    assert main(["check", str(path)]) == ExitCode.USAGE
    error = capsys.readouterr().err
    assert "--model" in error and "counter" in error and "set" in error


def test_the_html_option_writes_a_report(
    bad: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    report = tmp_path / "report.html"
    assert main(["check", str(bad), "--html", str(report)]) == 1
    assert report.read_text().startswith("<!doctype html>")
    assert "report.html" in capsys.readouterr().out
    assert main(["check", str(bad), str(bad), "--html", str(report)]) == ExitCode.USAGE


def test_control_characters_are_not_printed(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    nasty = "\x1b[31m\u202e[bold]\r::error::\x00"
    path = history(
        tmp_path / "h\x1b[2J", answered(("write", nasty), ("write", "b"), ("read", nasty))
    )
    main(["check", str(path)])
    main(["check", "--json", str(path)])
    main(["check", str(tmp_path / "no\x1b[2J")])
    out = capsys.readouterr()
    for text in (out.out, out.err):
        assert not {letter for letter in text if letter in "\x1b\x00\r\u202e"}
        assert not any(line.startswith("::") for line in text.splitlines())


@pytest.mark.parametrize("path", ["-", "/dev/stdin"])
def test_a_history_from_a_pipe_is_read_from_its_first_line(path: str, tmp_path: Path) -> None:
    """Only the first lines contain a violation.

    The check would miss it if these lines were lost in a read buffer.
    """
    calls = [("write", 1), ("read", 2), *(("write", number % 5) for number in range(2000))]
    raw = history(tmp_path / "h", answered(*calls)).read_bytes()
    assert len(raw) > 1 << 17
    done = subprocess.run(command("check", path), input=raw, capture_output=True, check=False)
    assert done.returncode == ExitCode.VIOLATION, done.stderr


def test_a_check_that_reaches_its_time_limit_is_undecided(tmp_path: Path) -> None:
    """It needs its own process, because the alarm may come between ``open`` and its ``with``."""
    events = register_events(random.Random(1), 50_000, ("a", "b", "c"))
    path = history(tmp_path / "long", events)
    check = command("check", "--json", "--timeout", "1ms", str(path))
    done = subprocess.run(check, capture_output=True, text=True, env=environment(), check=False)
    assert done.returncode == ExitCode.UNKNOWN
    (data,) = objects(done.stdout)
    assert data["verdict"] == "unknown"
    assert "0.001 s" in json.dumps(data)


def test_after_ctrl_c_the_remaining_paths_are_undecided(good: Path, tmp_path: Path) -> None:
    """The test gives the harness more paths than it can check before the signal arrives."""
    count = 5000
    with start("check", "--json", *[good.name] * count, cwd=tmp_path) as process:
        assert process.stdout is not None
        assert json.loads(process.stdout.readline())["verdict"] == "valid"
        process.send_signal(signal.SIGINT)
        out = process.stdout.read()
    assert process.returncode == ExitCode.INTERRUPTED, out[-500:]
    verdicts = [item["verdict"] for item in objects(out)]
    assert len(verdicts) == count - 1
    judged = verdicts.index("unknown")
    assert set(verdicts[:judged]) <= {"valid"}
    assert set(verdicts[judged:]) == {"unknown"}


# -- models from other packages -----------------------------------------------------------------

LIGHT = """
import os
from harness.checker import Model, Refused

def step(state, action):
    if os.path.exists("gate"):
        open("gate").read()
    if action.f == "switch":
        return "green" if state == "red" else "red"
    return state if state == action.result else Refused("it was", state)

LIGHT = Model("light", "red", step, frozenset({"switch", "read"}))
"""


@pytest.fixture
def package(tmp_path: Path) -> dict[str, str]:
    """Installs a package with models, and returns the environment in which Python finds it."""
    points = "light = lights:LIGHT\nlamp = lights:step\ngone = nowhere:LIGHT"
    return install(tmp_path / "site", "lights", LIGHT, {"models": points})


@pytest.mark.parametrize(
    ("arguments", "code", "words"),
    [
        (("check", "--model", "light", "light"), 1, "legal: green"),
        (("check", "--model", "light:colour=red", "light"), 2, "has no option"),
        (("check", "--model", "lamp", "light"), 2, "lights:step is not a harness.checker.Model"),
        (("check", "--model", "gone", "light"), 2, "cannot be loaded from nowhere:LIGHT"),
        (("check", "--model", "sun", "light"), 2, "light"),
        (("list", "models"), 0, "from another package: lights:LIGHT"),
    ],
)
@pytest.mark.usefixtures("package")
def test_another_package_can_add_a_model(
    arguments: tuple[str, ...], code: int, words: str, tmp_path: Path
) -> None:
    history(tmp_path / "light", answered(("switch", None), ("read", "red")))
    with with_packages(tmp_path / "site"):
        done = harness(*arguments, cwd=tmp_path)
    assert done.returncode == code, done.stderr
    assert words in done.stdout + done.stderr
    assert "Traceback" not in done.stderr


def test_a_check_of_more_than_a_second_shows_its_progress(
    package: dict[str, str], tmp_path: Path
) -> None:
    """The model waits for a named pipe, so the check takes long.

    The test opens the pipe as soon as it has seen the progress.
    """
    history(tmp_path / "light", answered(("switch", None), ("read", "green")))
    os.mkfifo(tmp_path / "gate")
    reader, terminal = os.openpty()
    with subprocess.Popen(
        command("check", "--model", "light", "light"),
        cwd=tmp_path,
        env={**package, "TERM": "xterm"},
        stdout=subprocess.PIPE,
        stderr=terminal,
        text=True,
    ) as process:
        os.close(terminal)
        output = b""
        while b"checking light" not in output:
            output += os.read(reader, 1024)
        # The pipe is renamed before it is closed. Otherwise the next step would wait for it again.
        gate = os.open(tmp_path / "gate", os.O_RDWR)
        (tmp_path / "gate").rename(tmp_path / "opened")
        os.close(gate)
        out, _ = process.communicate()
    os.close(reader)
    assert process.returncode == 0
    assert "light" in out


# -- runs -----------------------------------------------------------------------------------------


WRITES = [("write", value) for value in range(10, 20)]
LEGAL = answered(*WRITES, ("write", 1), ("read", 1), ("write", 2), ("read", 2), ("read", 2))
STALE = answered(*WRITES, ("write", 1), ("read", 1), ("write", 2), ("read", 1), ("read", 2))


@pytest.mark.parametrize(
    ("events", "effect", "finished", "code", "word"),
    [
        (LEGAL, TOOK_EFFECT, True, 0, "valid"),
        (STALE, TOOK_EFFECT, True, 1, "invalid"),
        (LEGAL, Proof(False, "no packet was dropped"), True, 4, "inadequate"),
        (LEGAL, TOOK_EFFECT, False, 3, "unknown"),
        (STALE, TOOK_EFFECT, False, 1, "invalid"),
    ],
)
def test_a_stored_run_is_checked_again(
    events: list[Event],
    effect: Proof,
    finished: bool,
    code: int,
    word: str,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    path = stored_run(tmp_path, events, effect=effect, finished=finished)
    before = {file: file.read_bytes() for file in path.rglob("*") if file.is_file()}
    assert main(["check", "--json", str(path)]) == code
    (data,) = objects(capsys.readouterr().out)
    assert (data["verdict"], data["exit_code"], data["format"]) == (word, code, None)
    assert set(data["checkers"]) == {"linearizable", *(["liveness"] if finished else [])}
    assert bool(data["inadequate"]) is (word == "inadequate")
    assert main(["check", str(path)]) == code
    assert f" {DISPLAYED[word]}  " in capsys.readouterr().out
    assert {file: file.read_bytes() for file in path.rglob("*") if file.is_file()} == before


def test_the_report_of_a_stored_run_is_written_again(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = stored_run(tmp_path, STALE)
    assert main(["report", str(path)]) == 0
    assert (path / "report.html").exists()
    assert (path / "junit.xml").exists()
    assert str(path / "report.html") in capsys.readouterr().out
    assert main(["report", str(path / "nodes"), str(path)]) == ExitCode.USAGE
    assert main(["report", str(tmp_path), "--overview", str(tmp_path / "all.html")]) == 0
    for page in ("index.html", "all.html"):
        assert f'href="{path.relative_to(tmp_path)}/report.html"' in (tmp_path / page).read_text()
    cut = stored_run(tmp_path, STALE, finished=False)
    assert main(["report", str(cut)]) == 0
    assert "INTERRUPTED" in (cut / "report.html").read_text()


def test_the_report_of_a_stored_run_does_not_say_passed_if_it_tested_too_little(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = stored_run(tmp_path, LEGAL, effect=Proof(False, "no packet was dropped"))
    assert load_run(path).ending.exit_code is ExitCode.VALID
    assert main(["check", str(path)]) == ExitCode.INADEQUATE
    assert "Write the report " in capsys.readouterr().out
    assert main(["report", str(path)]) == 0
    assert "INCONCLUSIVE" in (path / "report.html").read_text()


def test_stored_runs_are_listed(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    finished, cut = stored_run(tmp_path, LEGAL), stored_run(tmp_path, LEGAL, finished=False)
    for path in cut.iterdir():
        os.utime(path, (0, 0))  # A run that wrote recently may still be running.
    damaged = stored_run(tmp_path, LEGAL)
    (damaged / "verdict.json").write_text("{")
    assert main(["list", "runs", "--out", str(tmp_path)]) == 0
    out = capsys.readouterr().out
    for path in (finished, cut, damaged):
        assert path.name in out.replace("\n", "")
    for word in ("passed", "unfinished", "damaged"):
        assert word in out


@pytest.mark.parametrize(
    ("kind", "name"),
    [
        ("models", "cas-register"),
        ("bugs", "early-ack"),
        ("targets", "raft"),
        ("workloads", "register"),
        ("nemeses", "partition"),
        ("runtimes", "netns"),
        ("checkers", "linearizable"),
    ],
)
def test_the_built_in_parts_are_listed(
    kind: str, name: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["list", kind]) == 0
    assert name in capsys.readouterr().out


def test_output_without_utf8_is_ascii(tmp_path: Path) -> None:
    events = answered(("write", "é"), ("write", "b"), ("read", "é"))
    path = history(tmp_path / "späť.jsonl", events)
    poor = {**environment(), "PYTHONIOENCODING": "ascii"}
    for code, arguments in enumerate((["list"], ["check", str(path)], ["check", "nowhere-ť"])):
        done = subprocess.run(
            command(*arguments), capture_output=True, env=poor, cwd=tmp_path, check=False
        )
        assert b"Traceback" not in done.stderr, done.stderr
        assert done.returncode == code and done.stdout.isascii()
