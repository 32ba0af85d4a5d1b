"""Makes samples of everything that a version of the harness stores.

    mkdir samples && cd samples
    PYTHONPATH=<checkout of the version> python <path>/tests/stored/make.py <commit>.tar.xz

The archive also contains the values that the same version reads from the samples.
``test_samples.py`` reads every archive with the current version, and compares the values. Add an
archive to this folder for each release. This file has to run with all versions, so it imports no
other test module.

The runs on real nodes need network namespaces, FUSE and ptrace. ``--no-nodes`` leaves them out.
The run with ``--runtime vm`` is made only if QEMU is installed. ``vm.json`` names every file that
the guest reads, so install that version in a neutral folder, and set ``HOME`` and ``PATH``.
"""

from __future__ import annotations

import argparse
import dataclasses
import io
import json
import os
import shutil
import signal
import subprocess
import sys
import tarfile
import time
from collections.abc import Callable, Mapping
from contextlib import chdir, closing, redirect_stdout
from enum import Enum
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import msgspec

from harness.cli import main
from harness.core.errors import HarnessError
from harness.store import list_runs, load_evidence, load_run, read_history
from harness.store.results import Results

FEATURES = "harness.optional" if find_spec("harness.optional") else "harness.runs"
SMALL = ("--runtime", "sim", "--nodes", "3", "--concurrency", "3", "--seed", "5", "--rate")
SUITE = """
[target]
nodes = 3
[run]
runtime = "sim"
concurrency = 3
rate = 10
time-limit = "4s"
[suite]
workloads = ["register"]
nemeses = ["kill"]
options = [{run.bug = ["early-ack"]}, {}]
test-count = 3
seed = 1
"""
APPLICATION = """
import harness

class Tickets:
    def __init__(self, db):
        self.db = db

    def set_up_cluster(self):
        self.db.execute("CREATE TABLE IF NOT EXISTS tickets (concert TEXT)")

    @harness.operation()
    def sell(self, concert):
        if self.sold(concert) < 3:
            self.db.execute("INSERT INTO tickets VALUES (?)", [concert])

    @harness.query(invariant=lambda sold: sold <= 3)
    def sold(self, concert):
        return len(list(self.db.execute("SELECT 1 FROM tickets WHERE concert = ?", [concert])))
"""
LIBRARY = """
import os
from pathlib import Path

class Files:
    '''Registers in files. Writes sync no folder, and compact() overwrites files in place.'''

    def __init__(self, node):
        self.folder = Path(node.data)

    def read(self, key):
        path = self.folder / key
        return int(path.read_text()) if path.exists() else None

    def write(self, key, value):
        with open(self.folder / "new", "w") as file:
            print(value, file=file, flush=True)
            os.fsync(file.fileno())
        os.rename(self.folder / "new", self.folder / key)

    def compact(self):
        for path in self.folder.glob("k*"):
            path.write_text(path.read_text())
"""
DATABASE = """
import sqlite3

class SQLite:
    def __init__(self, node):
        print("opening the database", flush=True)
        self.db = sqlite3.connect(f"{node.data}/store.db", isolation_level=None)
        self.db.execute("PRAGMA journal_mode = WAL")
        self.db.execute("PRAGMA synchronous = FULL")
        self.db.execute("CREATE TABLE IF NOT EXISTS store (k TEXT PRIMARY KEY, v INTEGER)")

    def read(self, key):
        rows = self.db.execute("SELECT v FROM store WHERE k = ?", (key,)).fetchall()
        return rows[0][0] if rows else None

    def write(self, key, value):
        self.db.execute("REPLACE INTO store VALUES (?, ?)", (key, value))

    def compact(self):
        self.db.execute("PRAGMA wal_checkpoint(TRUNCATE)")

    def close(self):
        self.db.close()
"""
ASSERTING = """
import json, os
from database import SQLite as _SQLite

class Asserting(_SQLite):
    def write(self, key, value):
        super().write(key, value)
        words = "a value is below 3"
        place = {"file": "asserting.py", "function": "write", "begin_line": 7}
        report = {"id": words, "message": words, "location": place, "details": {"value": value}}
        kind = {"assert_type": "always", "display_type": "Always", "hit": True, "must_hit": True}
        with open(os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"], "a") as file:
            line = {"antithesis_assert": report | kind | {"condition": value < 3}}
            print(json.dumps(line), file=file)
"""
SERVICE = """
import json, sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import urlopen

elements = set()

class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        if sys.argv[1:]:
            answer = urlopen(f"http://{sys.argv[1]}{self.path}", b"").read()
        elif self.path.startswith("/add/"):
            elements.add(int(self.path.rpartition("/")[2]))
            answer = b"null"
        else:
            answer = json.dumps(sorted(elements)).encode()
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + answer)
        print(self.path, flush=True)

ThreadingHTTPServer(("", 8000), Handler).serve_forever()
"""
SERVICE_CLIENT = """
import json
from urllib.request import urlopen

class Elements:
    def __init__(self, node):
        self.address = node.address(8000)

    def add(self, key, element):
        urlopen(f"http://{self.address}/add/{element}", b"", 5).close()

    def read(self, key):
        with urlopen(f"http://{self.address}/read", b"", 5) as answer:
            return json.load(answer)
"""
SERVICES = """
[services.db]
command = "python3 service.py"

[services.api]
command = "python3 service.py {db:8000}"
after = ["db"]

[target]
entry = ["api"]

[client]
file = "elements.py"
"""
REFUSING = """
import os
from database import SQLite as _SQLite

class Refusing(_SQLite):
    def __init__(self, node):
        super().__init__(node)
        self.term = f"{node.data}/term"
        if os.path.exists(self.term) and not os.path.getsize(self.term):
            raise ValueError("the term is empty")

    def compact(self):
        with open(self.term + ".new", "w") as file:
            file.write("1")
        os.rename(self.term + ".new", self.term)
"""
SEARCH = """
[target]
embedded = "files.py"
[run]
concurrency = 1
time-limit = "25s"
recovery-timeout = "1s"
[suite]
nemeses = ["crash:every"]
test-count = 1
seed = 5
"""
USER_FILES = {
    "database.py": DATABASE,
    "elements.py": SERVICE_CLIENT,
    "files.py": LIBRARY,
    "search.toml": SEARCH,
    "service.py": SERVICE,
}
"""What the runs on real nodes test. The archive has these files, because replays need them."""

CHECKED = ("verdict", "exit_code", "model", "operations")
ANOMALY = ("kind", "operations", "culprit", "key", "at_ns")


def plain(thing: object) -> Any:
    """Converts any record of the harness to JSON data, with the names of its fields."""
    match thing:
        case Enum():
            return thing.value
        case None | bool() | int() | float() | str():
            return thing
        case Path():
            return str(thing)
        case Mapping():
            return {str(key): plain(item) for key, item in thing.items()}
        case set() | frozenset():
            return sorted(map(plain, thing))
        case list() | tuple():
            return [plain(item) for item in thing]
        case msgspec.Struct():
            return {name: plain(getattr(thing, name)) for name in thing.__struct_fields__}
        case _ if dataclasses.is_dataclass(thing):
            fields = {it.name: getattr(thing, it.name) for it in dataclasses.fields(thing)}
            return {name: plain(it) for name, it in fields.items() if not callable(it)}
        case _:
            raise TypeError(f"{type(thing).__name__} has no plain form")


def check(path: str) -> dict[str, Any]:
    """Returns the result of ``harness check --json``.

    Texts for people and measured times are left out, because they may change.
    """
    with redirect_stdout(io.StringIO()) as output:
        main(["check", "--json", path])
    found = json.loads(output.getvalue().splitlines()[-1])
    checkers = {
        checker: [
            result["verdict"],
            [[it[name] for name in ANOMALY] for it in result["anomalies"]],
        ]
        for checker, result in found["checkers"].items()
    }
    return {name: found[name] for name in CHECKED} | {"checkers": checkers}


def describe() -> dict[str, Any]:
    """Reads the samples in the working folder with the imported version of the harness.

    Returns all values that it has read, so that they can be compared with those of other versions.
    """
    runs = sorted(str(path.parent) for path in Path("runs").glob("*/2*/plan.json"))
    with closing(Results(Path("suite"))) as results:
        suite = results.suite(1)
    return {
        "records": {run: load_run(Path(run)) for run in runs},
        "evidence": {run: load_evidence(Path(run)) for run in runs},
        "endings": {str(it.folder): [it.word, it.figures] for it in list_runs(Path("runs"))},
        "history": read_history(Path("history.jsonl")),
        "suite": suite,
        "checked": {path: check(path) for path in [*runs, "history.jsonl"]},
    }


def describe_later() -> dict[str, Any]:
    """Like :func:`describe`, for the samples of :func:`make_later`."""
    recipes = import_module(f"{FEATURES}.vm.recipe").Recipe
    records = {str(path): load_run(path) for path in sorted(Path("later").glob("*/2*"))}
    with closing(Results(Path("explored"))) as results:
        suite, explores = results.suite(1), results.explores(1)
    return {
        "records": records,
        "evidence": {run: load_evidence(Path(run)) for run in records},
        "statements": {
            run: record.transcripts({operation.index for operation in record.history.operations})
            for run, record in records.items()
            if record.transcripts
        },
        "recipes": [recipes.load(path.parent) for path in Path("later").glob("*/2*/vm.json")],
        "suite": suite,
        "explores": explores,
    }


def describe_real() -> dict[str, Any]:
    """Like :func:`describe`, for the samples of :func:`make_real`."""
    plans = [*Path("real").glob("*/2*/plan.json"), *Path("search").glob("*/2*/**/plan.json")]
    runs = sorted(str(path.parent) for path in plans)
    records = {run: load_run(Path(run)) for run in runs}
    with closing(Results(Path("search"))) as results:
        suite = results.suite(1)
        visits = [results.visits(combination) for combination in results.combinations(1)]
    return {
        "records": records,
        "evidence": {run: load_evidence(Path(run)) for run in runs},
        "logs": {run: record.read_logs(0) for run, record in records.items()},
        "suite": suite,
        "visits": visits,
        "checked": {run: check(run) for run in runs},
    }


def describe_walks() -> dict[str, Any]:
    """Like :func:`describe`, for the samples of :func:`make_walks` and the functions after it."""
    from harness.store.accepted import accepted_for

    runs = sorted(str(path.parent) for path in Path().glob("*/*/2*/plan.json"))
    return {
        "records": {run: load_run(Path(run)) for run in runs},
        "evidence": {run: load_evidence(Path(run)) for run in runs},
        "entries": accepted_for().entries,
        "checked": {run: check(run) for run in runs},
    }


def harness(*arguments: str, until: Callable[[], bool] | None = None, end: int = 0) -> None:
    """Runs a command of the harness. Sends it the signal ``end`` as soon as ``until()`` is true."""
    process = subprocess.Popen([sys.executable, "-m", "harness", *arguments])
    while until is not None and not until():
        if process.poll() is not None:
            raise RuntimeError(f"{arguments} ended too early")
        time.sleep(0.01)
    if end:
        process.send_signal(end)
    process.wait()


def recorded(pattern: str, size: int) -> Callable[[], bool]:
    """Returns a function that tells whether any file has more than ``size`` bytes.

    The function looks only at files whose path matches ``pattern``.
    """
    return lambda: any(path.stat().st_size > size for path in Path().glob(pattern))


def a_failure_is_kept() -> bool:
    """Whether the suite has stored a failed run with its folder."""
    try:
        with closing(Results(Path("suite"))) as results:
            return any(it.first.folder for it in results.suite(1).failures)
    except (HarnessError, TypeError):  # The suite has not begun.
        return False


def make_later(with_nodes: bool) -> None:
    """Makes samples of the formats that the first two releases lack."""
    run = ("run", "--out", "later", "--seed", "5", "--rate", "20", "--concurrency", "3")
    Path("tickets.py").write_text(APPLICATION)
    for workload in ("list-append", "tickets.py"):
        harness(*run, "--time-limit", "2", "--sql", "sqlite:///test.db", "--workload", workload)
    if with_nodes and shutil.which("qemu-system-x86_64"):
        harness(*run, "--time-limit", "1", "--runtime", "vm", "--nodes", "1", "--nemesis", "none")
    harness(*run, "--time-limit", "4", *SMALL, "20", "--nemesis", "kill", "--bug", "early-ack")
    failed = str(next(Path("later").glob("*-kill/2*")))
    harness("shrink", failed, "--out", "later")
    harness("explain", failed)
    harness("suite", "--target", "raft", "--runtime", "sim", "--budget", "30s", "--out", "explored")


def has_rare_steps(run: Path) -> bool:
    """Whether the fault ``crash`` has crashed a server at an action, and before the first call."""
    words = " ".join(fault.took_effect.words for fault in load_run(run).faults)
    return "compact()" in words and "before any call" in words


def make_real() -> None:
    """Makes samples of faults that record their steps, of services, and of a search of crashes."""
    for name, text in USER_FILES.items():
        Path(name).write_text(text.lstrip())
    run = ("run", "--out", "real", "--rate", "10", "--concurrency", "2", "--time-limit", "8")
    embedded = (*run, "--embedded", "database.py")
    for seed in range(1, 30):
        harness(*embedded, "--nemesis", "crash", "--seed", str(seed), "--time-limit", "20")
        if has_rare_steps(Path("real/latest")):
            break
        shutil.rmtree("real")
    else:
        raise RuntimeError("No run crashed the server both at an action and before its first call.")
    for nemesis in ("crash:function", "pause:threads"):
        harness(*embedded, "--nemesis", nemesis, "--seed", "5")
    Path("harness.toml").write_text(SERVICES)
    harness(*run, "--workload", "set", "--nemesis", "calls", "--seed", "5", "--time-limit", "12")
    Path("harness.toml").unlink()
    harness("suite", "search.toml", "--out", "search")
    remove_local_paths()


def remove_local_paths() -> None:
    for name in ("start-server.sh", "client-log.txt"):  # They are for people, and name local paths.
        for path in Path().rglob(name):
            path.unlink()


def make_walks() -> None:
    """Makes samples of walks, of an accepted finding, and of faults with values."""
    run = ("run", *SMALL, "20", "--time-limit", "12")
    harness(*run, "--nemesis", "kill:for=1s,slow:delay=30ms", "--out", "values")
    harness(*run, "--nemesis", "walk", "--out", "passed")
    failing = (*run, "--nemesis", "walk", "--bug", "early-ack")
    harness(*failing, "--out", "failed")
    for finding in load_run(Path("failed/latest")).ending.findings:
        harness("accept", finding.id, "--reason", "A seeded bug", "--out", "failed")
    harness(*failing, "--out", "accepted")


def make_additions() -> None:
    """Makes samples of assertions, and of an accepted finding whose fix the disks simulate."""
    without_compaction = LIBRARY.partition("    def compact(")[0]
    files = {"asserting.py": ASSERTING, "database.py": DATABASE, "files.py": without_compaction}
    for name, text in files.items():
        Path(name).write_text(text.lstrip())
    run = ("run", "--seed", "5", "--rate", "10", "--concurrency", "1", "--time-limit")
    harness(*run, "3", "--embedded", "asserting.py", "--nemesis", "none", "--out", "asserted")
    harness(*run, "25", "--embedded", "files.py", "--nemesis", "crash:every", "--out", "searched")
    for finding in load_run(Path("searched/latest")).ending.findings:
        harness("accept", finding.id, "--reason", "A missing sync", "--out", "searched")
    harness(*run, "8", "--embedded", "files.py", "--nemesis", "power", "--out", "synced")
    remove_local_paths()


def make_findings() -> None:
    """Makes samples of a storm, of a run with two findings, and of a dead server's tested cause."""
    walk = (*SMALL, "20", "--nemesis", "walk", "--time-limit")
    harness("run", *walk, "20", "--out", "storm")
    bugs = ("--bug", "early-ack", "--bug", "local-read-follower")
    harness("suite", "--target", "raft", *walk, "12", "--test-count", "1", *bugs, "--out", "two")
    for name, text in {"refusing.py": REFUSING, "database.py": DATABASE}.items():
        Path(name).write_text(text.lstrip())
    run = ("run", "--seed", "5", "--rate", "10", "--concurrency", "1", "--time-limit", "25")
    harness(*run, "--embedded", "refusing.py", "--nemesis", "crash:every", "--out", "dead")
    for finding in load_run(Path("dead/latest")).ending.findings:
        harness("accept", finding.id, "--reason", "A missing sync", "--out", "dead")
    remove_local_paths()


def make_in(folder: str, maker: Callable[[], None]) -> str:
    """The other samples must not see the findings that are accepted in this folder."""
    Path(folder).mkdir()
    with chdir(folder):
        maker()
        Path("expected.json").write_text(json.dumps(plain(describe_walks())))
    return folder


def make(archive: Path, with_nodes: bool) -> None:
    """Makes the samples in the working folder, and packs them."""
    # In the background of a shell, the commands would inherit an ignored SIGINT.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    names = ["harness.toml", "history.jsonl", "runs", "suite", "expected.json"]
    if find_spec(f"{FEATURES}.vm"):
        make_later(with_nodes)
        Path("later.json").write_text(json.dumps(plain(describe_later())))
        names += ["later", "explored/results.sqlite", "tickets.py", "later.json"]
    if with_nodes and find_spec(f"{FEATURES}.crashes"):
        make_real()
        Path("real.json").write_text(json.dumps(plain(describe_real())))
        names += ["real", "search", "real.json", *USER_FILES]
    if find_spec("harness.store.accepted"):
        names.append(make_in("walks", make_walks))
    if with_nodes and find_spec("harness.core.server_assertions"):
        names.append(make_in("additions", make_additions))
    if with_nodes and find_spec("harness.core.results.finding_files"):
        names.append(make_in("findings", make_findings))
    short, long = ("--time-limit", "4"), ("--time-limit", "300")
    harness("run", *SMALL, "20", *short, "--nemesis", "partition")
    harness("run", *SMALL, "20", *short, "--nemesis", "kill", "--bug", "early-ack")
    harness(
        *("run", *SMALL, "5", *long, "--nemesis", "pause"),
        until=recorded("runs/*-pause/*/faults.jsonl", 500),
        end=signal.SIGINT,
    )
    harness(
        *("run", *SMALL, "20", *long, "--nemesis", "restart"),
        until=recorded("runs/*-restart/*/history.jsonl", 500),
        end=signal.SIGKILL,
    )
    harness("run", *SMALL, "20", *short, "--workload", "bank", "--nemesis", "none", "--out", "bank")
    next(Path("bank").glob("*/2*/history.jsonl")).rename("history.jsonl")
    Path("harness.toml").write_text(SUITE)
    harness("suite", "--out", "suite", until=a_failure_is_kept, end=signal.SIGINT)
    for path in Path().rglob("*"):
        if path.name in ("report.html", "junit.xml", "index.html", "issue.md"):
            path.unlink()  # These are made from the other files.
        else:
            os.utime(path, (0, 0))  # So the killed run does not count as running.
    Path("expected.json").write_text(json.dumps(plain(describe())))
    with tarfile.open(archive, "w:xz") as file:
        for name in names:
            file.add(name)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="Makes the samples of a release.")
    parser.add_argument("archive", type=Path)
    parser.add_argument("--no-nodes", action="store_true", help="leave out the runs on real nodes")
    options = parser.parse_args()
    make(options.archive.absolute(), with_nodes=not options.no_nodes)
