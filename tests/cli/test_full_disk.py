"""Tests runs and suites whose disk fills at some moment.

The quick tests let chosen writes fail. The others use a small tmpfs in a mount namespace.
"""

from __future__ import annotations

import errno
import json
import os
import sqlite3
import subprocess
import sys
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from harness.core.errors import DiskFull
from harness.core.events import LoadBegan, Noted
from harness.core.operations import Invoke
from harness.core.plan import RunSpec
from harness.core.results.seals import sealed
from harness.core.service_events import Ended, Recovery, ServerExit, Setting
from harness.core.verdict import ExitCode
from harness.debug.shrink import simulated_trials
from harness.engine import Recording
from harness.histories.jsonl import HistoryWriter
from harness.reports import build, final
from harness.runs.judge.full_disk import keep_sound, with_full_disk
from harness.runs.judge.verdict import ending
from harness.series import job, suite_log
from harness.store import RunFolder, load_run
from harness.store.load import load_evidence
from harness.store.results import Results
from harness.suite_results.campaign import Combination, RunSummary
from tests.cli.commands import command, environment, harness, last_json, need
from tests.cli.files import answered, rows
from tests.support.marks import in_soak
from tests.unit.reports.records import stale_read

SUITE = """
[target]
nodes = 3
[run]
runtime = "sim"
time-limit = "0.5s"
nemesis = "none"
bug = {bugs}
[suite]
test-count = 2
seed = 3
jobs = 1
"""
RUN = ("run", "--runtime=sim", "--nodes=3", "--time-limit=0.5", "--nemesis=none", "--seed=3")
BUG = "--bug=early-ack"
ADVICE = "Free some space"


def no_space(*_arguments, **_named):
    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


def fill_at_file(monkeypatch, name):
    """Lets each write of a file with this name fail."""
    write = Path.write_bytes

    def write_bytes(path, content):
        return no_space() if path.name.startswith(f".{name}.") else write(path, content)

    monkeypatch.setattr(Path, "write_bytes", write_bytes)


def fill_in_load(monkeypatch, seed):
    """Lets the history of the runs with this seed fail at its 20th event."""
    write = HistoryWriter.write

    def write_event(writer, event):
        is_full = event.index == 20 and Path(writer._file.name).parent.name.endswith(f"-{seed}")
        return no_space() if is_full else write(writer, event)

    monkeypatch.setattr(HistoryWriter, "write", write_event)


def fill_database(monkeypatch):
    """Lets the file of the results take no runs."""

    class Full(sqlite3.Connection):
        def execute(self, query, *values):
            is_file = super().execute("pragma database_list").fetchone()[2]
            if is_file and query.startswith("insert or ignore into runs"):
                error = sqlite3.OperationalError("database or disk is full")
                error.sqlite_errorcode = sqlite3.SQLITE_FULL
                raise error
            return super().execute(query, *values)

    monkeypatch.setattr(sqlite3, "connect", partial(sqlite3.connect, factory=Full))


MOMENTS = {
    "load": partial(fill_in_load, seed=4),
    "verdict": partial(fill_at_file, name="verdict.json"),
    "folder": lambda monkeypatch: monkeypatch.setattr("harness.store.results._extract", no_space),
    "report": partial(fill_at_file, name="report.html"),
    "results": fill_database,
    "junit": partial(fill_at_file, name="junit.xml"),
    "index": partial(fill_at_file, name="index.html"),
}


@pytest.fixture
def suite(tmp_path, monkeypatch):
    monkeypatch.setattr(job, "SHRUNK_EACH", 0)

    def run(*more, bugs=()):
        (tmp_path / "harness.toml").write_text(SUITE.format(bugs=json.dumps(bugs)))
        return harness("suite", *more, cwd=tmp_path)

    return run


def assert_one_line(done):
    output = " ".join((done.stdout + done.stderr).split())
    assert output.count("No space left") == 1, output
    assert "Traceback" not in output


@pytest.mark.parametrize(
    "moment", ["load", "verdict", "results", "junit", *map(in_soak, ("folder", "report", "index"))]
)
def test_a_violation_wins_in_a_suite(moment, suite, monkeypatch):
    MOMENTS[moment](monkeypatch)
    done = suite("--json", bugs=["early-ack"])
    assert done.returncode == ExitCode.VIOLATION, done.stdout + done.stderr
    assert_one_line(done)
    assert "1 combination, " in done.stdout
    (failure,) = last_json(done)["failures"]
    assert failure["found"] == failure["tried"]


@pytest.mark.parametrize("moment", ["load", "results", *map(in_soak, ("verdict", "junit"))])
def test_a_suite_without_a_violation_passes_only_after_it_is_resumed(moment, suite, tmp_path):
    (tmp_path / "runs").mkdir()
    (tmp_path / "runs/junit.xml").write_bytes(sealed("of an earlier suite"))
    with pytest.MonkeyPatch.context() as patch:
        MOMENTS[moment](patch)
        done = suite()
    assert done.returncode == ExitCode.ENVIRONMENT, done.stdout + done.stderr
    assert_one_line(done)
    assert (tmp_path / "runs/junit.xml").exists() == (moment != "junit")
    assert suite("--resume").returncode == ExitCode.VALID
    assert [(seed, word) for _, seed, word, _ in rows(tmp_path / "runs")] == [
        (3, "valid"),
        (4, "valid"),
    ]


def test_a_folder_that_did_not_fit_is_kept_when_the_other_runs_are_gone(
    suite, tmp_path, monkeypatch
):
    unpack = suite_log.unpack

    def unpack_at_the_end(packed, folder):
        return no_space() if (tmp_path / "runs/.under-way").exists() else unpack(packed, folder)

    monkeypatch.setattr(suite_log, "unpack", unpack_at_the_end)
    (failure,) = last_json(suite("--json", bugs=["early-ack"]))["failures"]
    kept = load_run(tmp_path / "runs" / failure["first"]["run"])
    assert kept.ending.exit_code is ExitCode.VIOLATION


def test_a_shrink_without_space_names_no_needed_faults(suite, monkeypatch):
    def run_quietly(*_arguments, **_named):
        raise DiskFull("trial", "No space left on device")

    monkeypatch.setattr(job, "SHRUNK_EACH", 1)
    monkeypatch.setattr(simulated_trials, "run_quietly", run_quietly)
    (failure,) = last_json(suite("--json", "--test-count=1", bugs=["early-ack"]))["failures"]
    assert (failure["verdict"], failure["enough"]) == ("invalid", None)


def test_runs_that_could_not_run_say_nothing_about_a_bug_and_are_repeated(tmp_path):
    spec = RunSpec(runtime="sim")
    broken = RunSummary(spec, "invalid", ExitCode.VIOLATION, "Lost.", kind="set", symptom="lost")
    lost = RunSummary(
        replace(spec, seed=1), "environment", ExitCode.ENVIRONMENT, "Full.", kind="environment"
    )
    with closing(Results(tmp_path, make=True)) as results:
        number = results.begin([Combination(spec)], 0, 2)
        results.add(1, broken)
        results.add(1, lost)
        share = results.suite(number).failures[0].share
        assert (share.found, share.tried) == (1, 1)
        results.resume(number, None)
        assert [results.has(1, seed) for seed in (0, 1)] == [True, False]


def test_the_report_of_a_suite_without_failures_is_written_again(suite, tmp_path):
    assert suite("--test-count=1").returncode == ExitCode.VALID
    (tmp_path / "runs/index.html").unlink()
    done = harness("report", "runs", cwd=tmp_path)
    assert (done.returncode, done.stdout) == (0, "runs/index.html\n")
    assert "1 passed" in (tmp_path / "runs/index.html").read_text("utf-8")


@pytest.mark.parametrize(
    ("moment", "options", "code"),
    [
        ("verdict", [BUG], ExitCode.VIOLATION),
        ("verdict", [], ExitCode.ENVIRONMENT),
        ("load", ["--test-count=3", "--jobs=1"], ExitCode.ENVIRONMENT),
        ("load", ["--test-count=3", "--jobs=1", "--keep-going", BUG], ExitCode.VIOLATION),
        ("plan", ["--test-count=1", BUG], ExitCode.ENVIRONMENT),
    ],
)
def test_only_a_violation_outweighs_a_full_disk_in_run(
    moment, options, code, tmp_path, monkeypatch
):
    MOMENTS.get(moment, partial(fill_at_file, name="plan.json"))(monkeypatch)
    done = harness(*RUN, *options, cwd=tmp_path)
    assert done.returncode == code, done.stdout + done.stderr
    assert_one_line(done)
    assert ("1 run: " in done.stdout) == (moment == "load")


def test_a_full_disk_that_ends_a_broken_run_gets_its_advice_once():
    record = replace(stale_read(), missing={})  # Other tests get the same record.
    full = DiskFull("runs", os.strerror(errno.ENOSPC))
    record = with_full_disk(replace(record, ending=ending(record, record.results, full)), full)
    text = " ".join(" ".join(final.details(build(record))).split())
    assert "The run did not finish: The disk was full." in text
    assert text.count(ADVICE) == 1


def test_a_history_ends_at_its_first_lost_event(tmp_path):
    folder = RunFolder.create(tmp_path, RunSpec())
    folder(LoadBegan(0, "register", ("linearizable",)))
    write, written, read, _ = answered(("write", 1), ("read", 1))
    folder(write)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(HistoryWriter, "write", no_space)
        folder(written)
    assert isinstance(read, Invoke)
    with pytest.raises(DiskFull):
        folder(read)
    folder.close()
    assert len(load_run(folder.path).history) == 1


@pytest.mark.parametrize(("crash_ns", "counts"), [(5, True), (15, False)])
def test_a_crash_counts_only_if_the_disk_had_room_after_it(crash_ns, counts, tmp_path, monkeypatch):
    folder = RunFolder.create(tmp_path, RunSpec())
    (folder.nodes / "n1").mkdir()
    (folder.nodes / "n1/trace.jsonl").write_text("with gaps")
    folder(LoadBegan(0, "register", ("linearizable",)))
    events = [Noted(10, "Written."), Noted(20, "Lost.")]
    events.insert(crash_ns // 7, ServerExit(0, Ended("n1", crash_ns), Setting()))
    for event in events:
        if event == Noted(20, "Lost."):
            fill_at_file(monkeypatch, "meta.json")
        folder(event)
    folder(Recovery(25, 30, 1, error="n1 does not start"))
    folder.finish(30)
    checks = ["linearizable", "availability"]
    assert keep_sound(folder, Recording(0, 30), checks) == ["linearizable"]
    assert [*map(type, load_evidence(folder.path).events)] == ([ServerExit] if counts else [])
    assert [path.name for path in folder.nodes.glob("n1/*")] == ["trace-incomplete.jsonl"]


def on_small_disk(kilobytes: int, folder: Path, *arguments: str, before: str = ""):
    """Runs a command with --out and TMPDIR on one tmpfs. ``before`` is a part of the script."""
    mount = f'mount -t tmpfs -o size={kilobytes}k small disk || exit; export TMPDIR="$PWD/disk";'
    script = f'{mount} {before} exec "$@"'
    (folder / "disk").mkdir()
    inside = command(*arguments, "--out=disk/runs")
    return subprocess.run(
        ["unshare", "--map-root-user", "--mount", "sh", "-c", script, "sh", *inside],
        cwd=folder,
        env=environment(),
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.soak
@pytest.mark.netns
@pytest.mark.parametrize("kilobytes", range(40, 800, 180))
@pytest.mark.parametrize("bugs", [[], ["early-ack"]])
def test_a_suite_on_a_small_disk(kilobytes, bugs, tmp_path):
    (tmp_path / "harness.toml").write_text(SUITE.format(bugs=json.dumps(bugs)))
    done = on_small_disk(kilobytes, tmp_path, "suite", "--test-count=4", "--jobs=2")
    output = done.stdout + done.stderr
    is_full = ADVICE in output
    is_found = "✕ raft" in output
    assert "Traceback" not in output and output.count(ADVICE) <= 1
    assert done.returncode == (1 if is_found else 5 if is_full else 0), output
    assert is_found or is_full if bugs else not is_found
    assert ("1 combination, " in output) == ("Suite of raft" in output)


@pytest.mark.soak
@pytest.mark.netns
def test_a_stored_violation_wins_if_the_disk_is_still_full_for_resume(tmp_path):
    (tmp_path / "harness.toml").write_text(SUITE.format(bugs='["early-ack"]'))
    before = '"$@"; cat /dev/zero >disk/other; set -- "$@" --resume --json;'
    done = on_small_disk(4000, tmp_path, "suite", before=before)
    assert done.returncode == ExitCode.VIOLATION, done.stdout + done.stderr
    assert last_json(done)["failures"][0]["found"] == 2
    assert done.stdout.count(ADVICE) == 1


FILLING_SERVER = """
import os, sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            with open("data/journal", "ab") as journal:
                journal.write(bytes(20_000))
        except OSError:
            os.abort()
        self.send_response(200)
        self.end_headers()

ThreadingHTTPServer((sys.argv[1], 8000), Handler).serve_forever()
"""
ID_CLIENT = """
from urllib.request import urlopen
from uuid import uuid4

class Client:
    def __init__(self, node):
        self.url = f"http://{node.address(8000)}/"

    def generate(self, _key):
        urlopen(self.url, timeout=5).close()
        return uuid4().hex
"""


@pytest.mark.soak
@pytest.mark.netns
def test_a_server_that_dies_of_our_full_disk_is_not_blamed(tmp_path):
    (tmp_path / "server.py").write_text(FILLING_SERVER)
    (tmp_path / "client.py").write_text(ID_CLIENT)
    system = f"--server={sys.executable} server.py {{address}}", "--client=client.py", "--nodes=1"
    load = "--workload=unique-ids", "--nemesis=none", "--time-limit=120"
    done = on_small_disk(2000, tmp_path, "run", *system, *load)
    assert done.returncode == ExitCode.ENVIRONMENT, done.stdout + done.stderr
    assert done.stderr.count(ADVICE) == 1 and "BROKEN" not in done.stdout


UNSYNCED_LIBRARY = """
import json, pathlib, threading

LOCK = threading.Lock()

class Store:
    def __init__(self, node):
        self.file = pathlib.Path(node.data) / "sets"

    def load(self):
        return json.loads(self.file.read_text()) if self.file.exists() else {}

    def read(self, key):
        with LOCK:
            return self.load().get(key)

    def add(self, key, element):
        with LOCK:
            sets = self.load()
            sets[key] = [*sets.get(key, ()), element]
            self.file.write_text(json.dumps(sets))
"""


@pytest.mark.soak
@pytest.mark.netns
def test_a_crash_state_that_cannot_be_stored_is_still_reported(tmp_path, monkeypatch):
    need("netns")
    monkeypatch.setattr(HistoryWriter, "write", no_space)
    (tmp_path / "library.py").write_text(UNSYNCED_LIBRARY)
    search = "--embedded=library.py", "--workload=set", "--nemesis=crash:every", "--jobs=1"
    done = harness("run", *search, "--time-limit=15", "--seed=1", cwd=tmp_path)
    assert done.returncode == ExitCode.VIOLATION, done.stdout + done.stderr
    assert "The search found a violation" in done.stdout
    assert_one_line(done)
