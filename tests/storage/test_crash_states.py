"""crash:every on a small store with one defect at a time."""

import subprocess
import sys
import tarfile
from dataclasses import replace
from io import BytesIO
from unittest.mock import AsyncMock

import pytest

from harness import reports
from harness.core.capabilities.crash_states import NAMES, CrashState, FileOperation
from harness.core.history.payloads import Payloads
from harness.core.results.causes import NEVER_SYNCS
from harness.core.results.crash_findings import CRASH_STATES, START_FILE
from harness.core.values import thaw
from harness.core.verdict import ExitCode
from harness.optional.crashes import cases, description, runner
from harness.optional.crashes.examination import Examination
from harness.optional.crashes.servers import SLOW_SYNC_NS
from harness.optional.crashes.timeline import BESIDE, FILL, READ, START, STOP, WRITE
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare, prepare_again
from harness.runs.triage.steps import triage
from harness.store import load_run
from tests.support.ordinary_user import as_ordinary_user

pytestmark = pytest.mark.netns

LIBRARY = """
import json, os, pathlib

class Store:
    def __init__(self, node):
        self.folder = pathlib.Path(OUTSIDE if DEFECT == "outside" else node.data)
        self.load()
        self.sync_folder()  # After a kill, reads could otherwise see a name that is not durable.

    def load(self):
        file = self.folder / "sets"
        return json.loads(file.read_text()) if file.exists() else {}

    def read(self, key):
        return self.load().get(key)

    def send(self, key, value):
        self.add(key, value)
        return len(self.read(key)) - 1

    def poll(self, key, offset):
        return [*enumerate(self.read(key) or ())][offset:]

    def add(self, key, element):
        if DEFECT == "scratch":
            with open(self.folder / "scratch", "wb") as scratch:
                scratch.truncate(element + 1)
        sets = self.load()
        sets[key] = sorted({*sets.get(key, ()), element})
        path = self.folder / ("sets" if DEFECT == "in place" else "new")
        with open(path, "wb", 0 if DEFECT == "short write" else -1) as file:
            file.write(json.dumps(sets).encode())
            file.flush()
            if DEFECT not in ("no sync", "scratch"):
                os.fsync(file)
        path.rename(self.folder / "sets")
        self.sync_folder()

    def sync_folder(self):
        if DEFECT not in ("no sync", "no sync of the folder"):
            os.fsync(os.open(self.folder, os.O_RDONLY))
"""
COMPACTING = """
import threading

LOCK, add = threading.Lock(), Store.add

def add_alone(self, key, element):
    with LOCK:
        add(self, key, element)

def compact(self):
    with LOCK:
        copy, marks = self.folder / "copy", self.folder / "marks"
        with open(marks, "ab", 0) as file:
            file.write(b"x")
        with open(copy, "ab" if DEFECT == "keeps its copy" else "wb", 0) as file:
            file.write(json.dumps(self.load()).encode())
            os.fsync(file.fileno())
        copy.rename(self.folder / "sets")
        marks.unlink()
        self.sync_folder()

def load(self, load=Store.load):
    marks = self.folder / "marks"
    if DEFECT == "allows one mark" and not LOCK.locked() and marks.exists():
        assert marks.read_bytes() != b"xx"
    return load(self)

Store.add, Store.compact, Store.load = add_alone, compact, load
"""
OVERTAKEN = """
import threading

WRITTEN, add, BEFORE = threading.Event(), Store.add, []

def add_and_tell(self, key, element):
    BEFORE.append(self.load())
    add(self, key, element)
    if len(BEFORE) == 2:
        WRITTEN.set()

def compact(self):
    if (mark := pathlib.Path(OUTSIDE, "compacted")).exists():
        return
    mark.touch()
    assert WRITTEN.wait(20), "no write came during the action"
    if DEFECT == "old copy":
        (self.folder / "sets").write_text(json.dumps(BEFORE[1]))

Store.add, Store.compact = add_and_tell, compact
"""
"""The first action lasts until the second write has ended, and may then undo this write."""
EMPTYING = """
class Store:
    value_type = str

    def __init__(self, node):
        self.folder = pathlib.Path(node.data)

    def read(self, key):
        return (self.folder / key).read_text() if (self.folder / key).exists() else None

    def write(self, key, value):
        with open(self.folder / key, "wb", 0) as file:
            file.write(value.encode())
            os.fsync(file)
        os.fsync(os.open(self.folder, os.O_RDONLY))
"""
MAPPING = """
import mmap

class Store:
    def __init__(self, node):
        self.other = os.open(f"{node.data}/other", os.O_RDWR | os.O_CREAT)
        self.file = os.open(f"{node.data}/pages", os.O_RDWR | os.O_CREAT)
        os.ftruncate(self.file, 4096)
        self.pages = mmap.mmap(self.file, 4096)

    def read(self, key):
        pairs = map(json.loads, self.pages[:].strip(bytes(1)).splitlines())
        return [element for name, element in pairs if name == key]

    def add(self, key, element):
        os.write(self.other, b"x")
        self.pages.seek(self.pages.find(bytes(1), 0))
        self.pages.write(json.dumps([key, element]).encode() + b"\\n")
"""
REPORTING = """
def start(self, node, start=Store.__init__):
    if pathlib.Path(node.data, "new").exists():
        print("a.c:4:9: runtime error: index -1 out of bounds", flush=True)
    start(self, node)

Store.__init__ = start
"""
ROTATING = """
def add(self, key, element, add=Store.add, calls=[]):
    calls.append(key)
    if len(calls) == 90:
        (self.folder / "sets").rename(self.folder / "old")
        (self.folder / "old").rename(self.folder / "sets")
    add(self, key, element)

Store.add = add
"""
STAGING = """
def number(path):
    return int(path.read_text()) if path.exists() else 0

def size(path):
    return sum(map(len, json.loads(path.read_text()).values())) if path.exists() else 0

def put(path, text):
    file = os.open(path, os.O_WRONLY | os.O_CREAT)
    os.write(file, text.encode())
    os.fsync(file)

def add(self, key, element):
    sets, folder = self.load(), self.folder
    sets[key] = sorted({*sets.get(key, ()), element})
    self.sync_folder()
    (folder / "locks" / "lock").touch()
    (folder / "locks" / "lock").unlink()
    put(folder / "new", json.dumps(sets))
    (folder / "new").rename(folder / "staged")
    put(folder / "begun", str(size(folder / "staged")))
    (folder / "staged").rename(folder / "sets")
    put(folder / "ended", str(size(folder / "sets")))

def start(self, node, start=Store.__init__):
    folder = pathlib.Path(node.data)
    if not (folder / "locks").exists():
        (folder / "locks").mkdir()
        put(folder / "begun", "0")
        put(folder / "ended", "0")
    if number(folder / "ended") < number(folder / "begun") > size(folder / "sets"):
        (folder / "staged").rename(folder / "sets")
    start(self, node)

Store.add, Store.__init__ = add, start
"""
"""Each of two renames in a row lacks its sync. Before them, another folder has harmless changes."""
DROPPING = 'Store.compact = lambda self: (self.folder / "sets").unlink()'
IGNORING = """
def add(self, key, element, add=Store.add):
    try:
        add(self, key, element)
    except OSError:
        pass

Store.add = add
"""
FORGETTING = """
def load(self, load=Store.load):
    try:
        return load(self)
    except OSError:
        return {}

Store.load = load
"""
ENDING = """
import signal

def add(self, key, element, add=Store.add):
    try:
        add(self, key, element)
    except OSError:
        # With kill(2), another thread would get the signal, and this one could still answer.
        signal.raise_signal(signal.SIGSEGV) if DEFECT == "crashes" else os._exit(1)

Store.add = add
"""
NEEDING_A_SHUTDOWN = """
def add(self, key, element, add=Store.add):
    (self.folder / "busy").touch()
    add(self, key, element)

def start(self, node, start=Store.__init__, started=[]):
    if not started and os.path.exists(f"{node.data}/busy"):
        pathlib.Path(node.data, "sets").unlink(missing_ok=True)
    started.append(self)
    start(self, node)

Store.add, Store.__init__ = add, start
Store.close = lambda self: (self.folder / "busy").unlink(missing_ok=True)
"""
ON_CORES = """
from dataclasses import replace
from pathlib import Path
from harness.optional.crashes import cases
from harness.optional.crashes import runner
from harness.optional.crashes import steps
from harness.runs.execute import run_quietly
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare

cases.ERRORS, runner.recorded_lives = dict(), lambda *_: [("write", "stop"), ("start", "read")]
steps.SHORTEST_WAIT_S = 30
if __name__ == "__main__":
    for jobs in 1, 2:
        run_quietly(replace(prepare(spec_from({})), jobs=jobs), Path(str(jobs)))
"""


def options(folder, defect):
    file = folder / "store.py"
    file.write_text(f"DEFECT, OUTSIDE = {defect!r}, {str(folder)!r}\n{LIBRARY}")
    limits = {"time-limit": 500, "operation-timeout": 30, "seed": 1}
    return {"embedded": str(file), "workload": "set", "nemesis": "crash:every", **limits}


@pytest.fixture
def search(tmp_path, monkeypatch):
    """Tries all states of a recording of two writes, so that no result depends on the time."""
    lives = [(WRITE, READ, STOP), (START, WRITE, READ)]
    monkeypatch.setattr(runner, "recorded_lives", lambda *_: lives)
    monkeypatch.setattr("harness.optional.crashes.steps.SHORTEST_WAIT_S", 30)

    def run(defect, errors=None, **more):
        monkeypatch.setattr(cases, "ERRORS", errors or {})
        return run_quietly(prepare(spec_from(options(tmp_path, defect) | more)), tmp_path / "runs")

    return run


def figures(record):
    (result,) = (result for result in record.results if result.checker == CRASH_STATES)
    return {name: thaw(value) for name, value in result.figures.items()}


def causes(record):
    return [finding["cause"] for finding in figures(record)["findings"]]


def test_a_correct_store_survives_all_states_and_errors(search):
    record = search("none", {"write": ("short-then-full",), "rename": ("io-error",)})
    assert record.ending.exit_code is ExitCode.VALID, record.ending
    assert figures(record)["tried"] > figures(record)["errors"] > 0
    additions = [call for call in record.history.operations if call.call.f == "add"]
    assert min(call.end - call.start for call in additions) > SLOW_SYNC_NS


def test_a_slow_first_start_gives_later_starts_more_time(tmp_path, monkeypatch):
    monkeypatch.setattr("harness.engine.set_up.STARTS_TO_RECOVER", 10_000)
    monkeypatch.setattr(runner, "recorded_lives", lambda *_: [(WRITE,), (START, READ)])
    limits_s = []

    async def explore(search, _is_over):
        limits_s.append(search.servers.run.plan.spec.recovery_timeout_s)

    monkeypatch.setattr(runner.Search, "explore", explore)
    spec = replace(spec_from(options(tmp_path, "none")), recovery_timeout_s=1)
    run_quietly(prepare(spec), tmp_path / "runs")
    assert limits_s[0] > 1


def test_a_failed_kill_is_stored_drawn_and_repeated(search, tmp_path):
    record = search("in place")
    assert record.ending.exit_code is ExitCode.VIOLATION
    assert causes(record) == ["a crash leaves sets unfinished"]
    (defect,) = triage(record).ending.findings
    assert defect.is_tested and "of sets and the write to sets" in defect.cause
    assert "file sets empty" in record.crash.advice[0]
    assert 'id="crash"' in reports.write(record, record.folder).read_text()
    again = run_quietly(replace(prepare_again(record.plan), replays=record), tmp_path / "again")
    assert causes(again) == causes(record)[:1]
    command = ["env", f"TMPDIR={tmp_path}", "unshare", "-rn", "sh", record.folder / START_FILE]
    started = subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)
    assert "JSONDecodeError" in started.stderr


@pytest.mark.soak
@pytest.mark.parametrize(
    ("defect", "found"),
    [("none", False), ("keeps its copy", True), ("allows one mark", True)],
)
def test_an_interrupted_action_is_repeated_and_interrupted_again(
    search, monkeypatch, defect, found
):
    monkeypatch.setattr(f"{__name__}.LIBRARY", LIBRARY + COMPACTING)
    monkeypatch.setattr(runner, "recorded_lives", lambda *_: [(WRITE, "compact()"), (START, READ)])
    # With concurrent writes, the points and so the findings would depend on the order of threads.
    monkeypatch.setattr("harness.optional.crashes.steps.BESIDE_WRITES", 0)
    record = search(defect, settled=True)
    assert record.ending.exit_code is (ExitCode.VIOLATION if found else ExitCode.VALID)
    assert all("during compact()" in one.cause for one in triage(record).ending.findings)


@pytest.mark.soak
@pytest.mark.parametrize(
    ("defect", "found"), [("none", []), ("old copy", ["a race between compact() and writes"])]
)
def test_writes_beside_an_action_show_its_race(search, monkeypatch, defect, found):
    monkeypatch.setattr(f"{__name__}.LIBRARY", LIBRARY + OVERTAKEN)
    monkeypatch.setattr("harness.optional.crashes.steps.BESIDE_THREADS", 1)
    monkeypatch.setattr("harness.optional.crashes.steps.BESIDE_WRITES", 1)
    lives = [(WRITE, f"{BESIDE}compact()", READ, STOP), (START, READ)]
    monkeypatch.setattr(runner, "recorded_lives", lambda *_: lives)
    record = search(defect, settled=True)
    assert causes(record) == found
    assert record.ending.exit_code is (ExitCode.VIOLATION if found else ExitCode.VALID)


@pytest.fixture
def staging(monkeypatch):
    """Lists only a crash after a write, which undoes all changes since one of the folder locks."""
    monkeypatch.setattr(f"{__name__}.LIBRARY", LIBRARY + STAGING)
    listed = runner.Search._crashes

    def crashes(self, timeline, _states, before):
        if timeline is not self.recording[0]:
            return []
        end = max(at for at, change in enumerate(timeline.files, 1) if change.path == "ended")
        return listed(self, timeline, [CrashState(end, NAMES, "locks")], before)

    monkeypatch.setattr(runner.Search, "_crashes", crashes)
    monkeypatch.setattr("harness.optional.crashes.search.repetition", lambda *_: ())
    monkeypatch.setattr("harness.optional.crashes.reduction.MOST_MILDER", 0)


@pytest.mark.soak
@pytest.mark.usefixtures("staging")
def test_two_missing_syncs_in_a_row_are_both_tested(search):
    record = search("none", settled=True)
    repairs = {
        load_run(folder).crash.diagnosis.repair
        for folder in (record.folder, *record.folder.glob("findings/*"))
    }
    assert {*causes(record)} == {"a missing sync of the data folder"}
    assert repairs == {"rename new", "rename staged"}


@pytest.mark.usefixtures("staging")
def test_a_guess_names_all_folders_that_have_lost_changes(search, monkeypatch):
    monkeypatch.setattr(Examination, "diagnose", AsyncMock(return_value=None))
    record = search("none", settled=True)
    assert causes(record) == ["perhaps a missing sync of the folder locks"]
    assert "changes of the folder locks and the data folder." in record.crash.advice[0]


@pytest.mark.soak
def test_a_report_counts_although_the_library_survives_each_state(search, monkeypatch):
    monkeypatch.setattr(f"{__name__}.LIBRARY", LIBRARY + REPORTING)
    record = search("none", settled=True)
    assert record.ending.exit_code is ExitCode.VIOLATION
    assert "a.c:4:9: runtime error: index -1" in record.ending.sentence


@pytest.mark.soak
def test_the_recording_writes_until_a_late_rotation(search, monkeypatch):
    monkeypatch.setattr(f"{__name__}.LIBRARY", LIBRARY + ROTATING)
    monkeypatch.setattr(runner, "recorded_lives", lambda *_: [(WRITE, STOP), (START, FILL, READ)])
    assert causes(search("none", settled=True)) == ["a crash after the rename of sets"]


@pytest.mark.soak
@pytest.mark.parametrize("forgets", [True, False])
def test_a_read_error_may_end_a_store_but_must_not_empty_it(search, monkeypatch, forgets):
    monkeypatch.setattr(f"{__name__}.LIBRARY", LIBRARY + FORGETTING * forgets)
    monkeypatch.setattr(runner, "recorded_lives", lambda *_: [(WRITE, STOP), (START, READ)])
    monkeypatch.setattr("harness.optional.crashes.search.Search._crashes", lambda *_: ())
    record = search("none", {"read": ("io-error",)}, settled=True)
    assert causes(record) == ["a read error of sets is mishandled"] * forgets
    assert figures(record)["errors"] > 0


@pytest.mark.soak
def test_an_ignored_short_write_is_found(search):
    record = search("short write", {"write": ("short", "short-then-full")})
    assert causes(record) == ["a short write to new is not completed"]


@pytest.mark.soak  # A sync by any other program on the machine saves the data.
@pytest.mark.parametrize(
    ("defect", "cause"),
    [
        ("no sync", NEVER_SYNCS),
        ("no sync of the folder", "a missing sync of the data folder"),
        ("scratch", "a missing sync of new"),
    ],
)
def test_a_missing_sync_is_one_finding(search, defect, cause):
    assert causes(search(defect)) == [cause]


@pytest.mark.soak
def test_a_correct_log_survives_all_states(search):
    record = search("none", workload="log")
    assert not causes(record)
    assert figures(record)["tried"] == figures(record)["states"] > 0


@pytest.mark.soak
def test_an_ordinary_user_searches_on_two_cores(tmp_path):
    """Each core has its own recording of the same length. So two list more states than one."""
    tmp_path.chmod(0o777)
    (tmp_path / "main.py").write_text(ON_CORES.format(options(tmp_path, "none")))
    command = as_ordinary_user(["env", "-C", str(tmp_path), sys.executable, "main.py"], tmp_path)
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert not done.returncode, done.stderr
    one, two = (figures(load_run(tmp_path / jobs / "latest")) for jobs in "12")
    assert two["tried"] == two["states"] > one["states"] > 0


@pytest.mark.soak
def test_only_a_suite_gives_up_the_search_of_a_slow_server(search, tmp_path, monkeypatch):
    monkeypatch.setattr("harness.optional.crashes.search.FEWEST_STARTS", 10**9)
    assert figures(search("in place", settled=True))["tried"]
    spec = spec_from(options(tmp_path, "in place"))
    chosen = replace(spec, given=tuple(name for name in spec.given if name != "nemeses"))
    record = run_quietly(prepare(chosen), tmp_path / "suite")
    assert record.ending.exit_code is ExitCode.INADEQUATE
    assert "each start takes" in record.ending.sentence


def test_data_outside_the_folder_gives_no_verdict(search):
    record = search("outside")
    assert record.ending.exit_code is ExitCode.INADEQUATE
    assert not figures(record)["tried"]


@pytest.mark.soak
@pytest.mark.parametrize(("reads", "settled"), [((READ,), False), ((), True)])
def test_a_loss_in_an_action_needs_no_restart(search, monkeypatch, reads, settled):
    """Without a read in the recording, only crash states show the loss."""
    monkeypatch.setattr(f"{__name__}.LIBRARY", LIBRARY + DROPPING)
    monkeypatch.setattr("harness.optional.crashes.steps.BESIDE_WRITES", 0)
    lives = [(WRITE, STOP), (START, "compact()", *reads)]
    monkeypatch.setattr(runner, "recorded_lives", lambda *_: lives)
    record = search("none", settled=settled)
    assert causes(record) == ["wrong data after compact()"]
    assert record.ending.exit_code is ExitCode.VIOLATION and not record.faults


@pytest.mark.soak
@pytest.mark.parametrize(
    ("defect", "found"), [("crashes", ["a disk error of new is mishandled"]), ("exits", [])]
)
def test_a_failed_write_excuses_an_exit_but_no_crash_by_a_signal(
    search, monkeypatch, defect, found
):
    monkeypatch.setattr(f"{__name__}.LIBRARY", LIBRARY + ENDING)
    monkeypatch.setattr(runner, "recorded_lives", lambda *_: [(WRITE, WRITE, STOP), (START, READ)])
    record = search(defect, {"write": ("full",)}, settled=True)
    assert causes(record) == found
    assert ("SIGSEGV" in record.ending.sentence) is bool(found)


@pytest.mark.soak
def test_a_loss_in_a_failed_write_needs_no_crash(search, monkeypatch):
    monkeypatch.setattr(f"{__name__}.LIBRARY", LIBRARY + IGNORING)
    monkeypatch.setattr(runner, "recorded_lives", lambda *_: [(WRITE, STOP), (START, READ)])
    record = search("none", {"write": ("full",)}, settled=True)
    assert causes(record) == ["a disk error of new is mishandled"]
    (incident,) = record.crash.incidents
    assert "ENOSPC" in incident.sentence


@pytest.mark.soak  # A sync by any other program on the machine saves the pages.
def test_a_failed_sync_states_that_its_pages_are_dropped(search, monkeypatch):
    monkeypatch.setattr(f"{__name__}.LIBRARY", LIBRARY + IGNORING)
    monkeypatch.setattr(runner, "recorded_lives", lambda *_: [(WRITE, STOP), (START, READ)])
    record = search("none", {"sync": ("io-error",)}, settled=True)
    folders = record.folder, *record.folder.glob("findings/*")
    crashes = filter(None, (load_run(folder).crash for folder in folders))
    dropping = [crash.cause for crash in crashes if "drops the pages" in crash.advice[-1]]
    assert dropping == ["a disk error of new is mishandled"]


@pytest.mark.soak
def test_a_search_blames_no_needless_error(search, monkeypatch):
    monkeypatch.setattr(f"{__name__}.LIBRARY", LIBRARY + NEEDING_A_SHUTDOWN)
    monkeypatch.setattr(runner, "recorded_lives", lambda *_: [(WRITE, STOP), (START, READ)])
    found = causes(search("none", {"write": ("full", "io-error")}, settled=True))
    assert found and not any("a failed" in cause or "error" in cause for cause in found)


def test_only_the_writes_before_a_failed_sync_are_dropped():
    steps = "write a", "sync a", "write a", "write b", "sync a", "write a", "sync a", "sync b"
    files = {
        index: FileOperation(index, step[:-2], step[-1], step, has_failed=index in (4, 7))
        for index, step in enumerate(steps)
    }
    assert [*description._dropped(files, 7)] == [2]


def test_all_emptied_files_are_named():
    with tarfile.open(fileobj=(archive := BytesIO()), mode="w") as files:
        for name, size in {"LOCK": 0, "LOG": 0, "MANIFEST": 0, "table": 1}.items():
            (file := tarfile.TarInfo(name)).size = size
            files.addfile(file, BytesIO(bytes(size)))
    changes = [FileOperation(1, "write", path, "") for path in ("LOG", "new", "table")]
    changes.append(FileOperation(2, "rename", "new", "", new_path="MANIFEST"))
    assert description._emptied(archive.getvalue(), changes) == ("LOG", "MANIFEST")


@pytest.mark.soak
def test_an_emptied_value_is_called_empty(search, monkeypatch):
    monkeypatch.setattr(f"{__name__}.LIBRARY", LIBRARY + EMPTYING)
    monkeypatch.setattr(runner, "recorded_lives", lambda *_: [(WRITE, STOP), (START, READ)])
    monkeypatch.setattr(Payloads, "of", lambda seed: Payloads(seed, 16, 64, has_empty=True))
    record = triage(search("", workload="register", dataset="large", settled=True))
    assert record.ending.cause and "stands for an empty value" in record.ending.cause.words


@pytest.mark.soak
def test_no_kill_alone_is_blamed_for_lost_mapped_pages(search, monkeypatch):
    monkeypatch.setattr(f"{__name__}.LIBRARY", LIBRARY + MAPPING)
    monkeypatch.setattr(runner, "recorded_lives", lambda *_: [(WRITE, WRITE, STOP), (START, READ)])
    found = causes(search("", settled=True))
    assert found == [NEVER_SYNCS]
