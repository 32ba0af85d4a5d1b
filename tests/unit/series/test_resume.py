"""Tests that ``--resume`` counts no run of another system. The runs are made up."""

import os
import shlex
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from harness.cli import main
from harness.core.results.outcome import RunOutcome
from harness.core.verdict import ExitCode
from harness.series.job import SuiteJob
from harness.suite_results.campaign import RunSummary

pytestmark = pytest.mark.netns  # Runs are only planned, but that asks the machine.

CONFIG = """
[target]
nodes = 1
server = "sh start.sh {data}"
[client]
file = "client.py"
[run]
runtime = "netns"
[suite]
nemeses = ["kill"]
test-count = 1
"""
FILES = {
    "harness.toml": CONFIG,
    "start.sh": 'exec python3 "$(dirname "$0")/server.py" > server.log',
    "server.py": "import storage",
    "storage.py": "",
    "client.py": "class Shop:\n    def __init__(self, node): ...\n    read = write = print\n",
    "conf/storage.json": "",
}


@pytest.fixture
def suite(tmp_path, monkeypatch, capsys):
    """Returns the exit code, the number of runs and the output."""
    monkeypatch.chdir(tmp_path)
    for name, text in FILES.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(text)

    def run(arguments="", ending=ExitCode.VALID):
        specs = []

        def job(_, spec):
            specs.append(spec)
            return RunSummary(spec, RunOutcome.of(ending).word, ending, "Why.", operations=9)

        monkeypatch.setattr(SuiteJob, "__call__", job)
        code = main(["suite", "--jobs=1", *shlex.split(arguments)])
        return code, len(specs), "".join(capsys.readouterr())

    return run


def append(name, text="\n# edited\n"):
    with Path(name).open("a") as file:
        file.write(text)


@pytest.mark.parametrize(
    "name", ["start.sh", "server.py", "storage.py", "client.py", "conf/storage.json"]
)
def test_passes_of_other_code_do_not_count(suite, name):
    assert suite()[:2] == (0, 1)
    append(name)
    code, runs, text = suite("--resume")
    assert (code, runs) == (ExitCode.USAGE, 0) and f"because {name} changed" in text
    Path(name).write_text(FILES[name])
    assert suite("--resume")[:2] == (0, 0)


def test_the_options_of_the_command_and_the_times_of_files_may_change(suite):
    suite("--rate 5")
    append("harness.toml", "# More time.\nbudget = '1h'\n")
    os.utime("server.py", (0, 0))
    assert suite("--resume")[:2] == suite("--resume --rate 5 --keep 1")[:2] == (0, 0)


@pytest.mark.parametrize(("old", "new"), [("{data}", "{data} --no-sync"), ('"kill"', '"pause"')])
def test_an_edit_of_the_file_is_not_ignored(suite, old, new):
    Path("harness.toml").rename("shop.toml")
    suite("shop.toml")
    assert suite("--resume")[0] == 0
    Path("shop.toml").write_text(CONFIG.replace(old, new))
    code, _, text = suite("--resume")
    assert code == ExitCode.USAGE and "shop.toml changed" in text


def test_another_command_is_not_ignored(suite):
    assert suite("--test-count 1 --nemesis kill --server 'sh start.sh'")[0] == 0
    assert suite("--resume --server 'sh start.sh'")[0] == 0
    code, _, text = suite("--resume --server 'sh start.sh --no-sync'")
    assert code == ExitCode.USAGE and "--server changed" in text


def test_code_may_be_corrected_until_a_run_has_a_verdict(suite):
    assert suite(ending=ExitCode.ENVIRONMENT)[0] == ExitCode.ENVIRONMENT
    append("start.sh")
    assert suite("--resume")[:2] == (0, 1)
    assert suite("--resume")[:2] == (0, 0)
    Path("start.sh").write_text(FILES["start.sh"])
    assert suite("--resume")[0] == ExitCode.USAGE


def test_a_suite_whose_code_is_unknown_does_not_continue(suite):
    suite()
    with closing(sqlite3.connect("runs/results.sqlite")) as db:
        db.execute("drop table subjects")
    code, runs, text = suite("--resume")
    assert (code, runs) == (ExitCode.USAGE, 0) and "the version of the harness changed" in text


def test_an_image_that_the_first_run_has_pulled_must_stay(suite, monkeypatch):
    def have(images):
        monkeypatch.setattr("harness.runs.setup.tested_code.images_now", lambda _: images)

    have({})
    monkeypatch.setattr("harness.series.life_cycle.images_now", lambda _: {"the image db": "1"})
    suite()
    have({"the image db": "1"})
    assert suite("--resume")[0] == 0
    have({"the image db": "2"})
    assert "the image db changed" in suite("--resume")[2]
