"""Tests that the harness replaces only files that it has written."""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from harness import run
from harness.core.errors import UsageError
from tests.cli.commands import harness
from tests.cli.in_process import pytest_in_process
from tests.unit.store.folders import run_folder

HISTORY = "client,op,key,value,start,end\n1,put,x,a,1.000,1.010\n1,get,x,a,1.031,1.035\n"
CONFIG = """
[target]
nodes = 1
[run]
runtime = "sim"
time-limit = 2
rate = 30
{run}
[suite]
nemeses = ["none"]
test-count = 1
jobs = 1
{suite}
"""


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    write("harness.toml", CONFIG.format(run="", suite=""))
    write("monday.csv", HISTORY)
    write("tuesday.csv", HISTORY)


def write(path: str | Path, text: str = "mine\n") -> None:
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text)


def everything() -> dict[Path, bytes | None]:
    return {path: path.read_bytes() if path.is_file() else None for path in Path().rglob("*")}


def assert_works(command: str) -> None:
    done = harness(*command.split(), cwd=Path.cwd())
    assert done.returncode == 0, done.stdout + done.stderr


def assert_refused(command: str, path: str | Path) -> None:
    """The command names the file in one line, and has neither changed nor created anything."""
    before = everything()
    done = harness(*command.split(), cwd=Path.cwd())
    assert (done.returncode, done.stdout, len(done.stderr.splitlines())) == (2, "", 1), done
    assert f"{path} already exists" in done.stderr
    assert everything() == before


@pytest.mark.parametrize("name", ["monday.csv", "tuesday.csv"])
def test_html_does_not_replace_a_history(name: str) -> None:
    assert_refused(f"check --html {name} tuesday.csv", name)


@pytest.mark.parametrize("link", [os.symlink, os.link])
def test_html_does_not_write_through_a_link(link: Callable[[str, str], None]) -> None:
    link("monday.csv", "report.html")
    assert_refused("check --html report.html tuesday.csv", "report.html")


def test_html_replaces_its_own_report_until_the_user_edits_it() -> None:
    page = Path("any.name")
    page.touch()  # as from mktemp
    assert_works(f"check --html {page} monday.csv")
    assert_works(f"check --html {page} tuesday.csv")
    assert "tuesday.csv" in page.read_text()
    page.write_text(page.read_text().replace("</body>", "My note</body>"))
    assert_refused(f"check --html {page} monday.csv", page)


def test_html_can_go_to_a_device() -> None:
    assert_works(f"check --html {os.devnull} monday.csv")


@pytest.mark.parametrize(
    ("command", "name"),
    [
        ("suite", "index.html"),
        ("suite", "junit.xml"),
        ("suite", "results.sqlite"),
        ("suite", "secret-options/suite-1.json"),
        ("suite", "latest"),
        ("run", "latest"),
        ("zoo", "zoo.json"),
        ("zoo", "zoo.md"),
        ("zoo", "zoo.html"),
    ],
)
def test_out_keeps_a_file_of_the_user(command: str, name: str) -> None:
    write(f"site/{name}")
    assert_refused(f"{command} --out site", f"site/{name}")


def test_a_suite_keeps_a_folder_with_the_name_of_its_scratch_folder() -> None:
    write("runs/.under-way/notes.txt")
    assert_refused("suite", "runs/.under-way")


def test_a_suite_adds_no_table_to_a_database_of_the_user() -> None:
    Path("runs").mkdir()
    with closing(sqlite3.connect("runs/results.sqlite")) as db:
        db.execute("create table suites (name)")
    assert_refused("suite", "runs/results.sqlite")


def test_a_link_of_the_user_stays() -> None:
    write("site/v2/index.html")
    Path("site/latest").symlink_to("v2")
    assert_refused("run --out site", "site/latest")


def test_a_suite_uses_the_out_of_run_and_replaces_its_own_files_there() -> None:
    write("harness.toml", CONFIG.format(run='out = "site"', suite=""))
    write("site/about.html")
    assert_works("suite")
    assert_works("suite")
    assert_works("report site")
    assert Path("site/junit.xml").is_file() and not Path("runs").exists()
    assert Path("site/about.html").read_text() == "mine\n"


@pytest.mark.parametrize(
    ("entry", "option", "out"),
    [("", "", "a"), ('out = "b"', "", "b"), ('out = "b"', "--out c", "c")],
)
def test_the_nearest_out_counts(entry: str, option: str, out: str) -> None:
    write("harness.toml", CONFIG.format(run='out = "a"', suite=entry))
    write(f"{out}/index.html")
    assert_refused(f"suite {option}", f"{out}/index.html")


def test_a_run_and_a_suite_read_the_out_of_a_file_elsewhere_alike() -> None:
    write("sub/other.toml", CONFIG.format(run='out = "site"', suite=""))
    write("site/latest")
    write("sub/site/latest")
    commands = ("run --config", "suite --config", "suite")
    errors = {harness(*it.split(), "sub/other.toml", cwd=Path.cwd()).stderr for it in commands}
    assert len(errors) == 1 and "site/latest already exists" in errors.pop()


def test_the_overview_replaces_only_a_report() -> None:
    run_folder(Path("runs"))
    assert_refused("report runs --overview monday.csv", "monday.csv")
    assert_works("report runs --overview all.html")
    assert_works("report runs --overview all.html")
    write("runs/index.html")
    assert_refused("report runs", "runs/index.html")


@pytest.mark.parametrize("name", ["report.html", "junit.xml", "issue.md", "anomaly.sql"])
def test_report_keeps_a_file_of_the_user_in_a_run(name: str) -> None:
    folder = run_folder(Path("runs"))
    write(folder / name)
    assert_refused(f"report {folder}", folder / name)


def test_the_python_api_refuses_too() -> None:
    write("site/latest")
    before = everything()
    with pytest.raises(UsageError, match="latest already exists"):
        run(runtime="sim", out="site")
    assert everything() == before


def test_the_pytest_plugin_refuses_too(tmp_path: Path) -> None:
    write("site/latest")
    write("test_mine.py", "def test_it(cluster):\n    cluster.run('none')\n")
    done = pytest_in_process(tmp_path, "--harness-out=site")
    assert done.returncode == 1 and "latest already exists" in done.stdout
    assert [it.read_text() for it in Path("site").iterdir()] == ["mine\n"]
