"""Tests which changes of a project count as changes of the tested code."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from harness.core.plan import RunSpec
from harness.series.tested import tested_code as code_of
from harness.suite_results.novelty import Tested

SPEC = RunSpec(server="python3 server.py {address}", client="client.py:Shop")


def git(*arguments: str) -> str:
    author = ("-c", "user.name=A", "-c", "user.email=a@example.org", "-c", "commit.gpgsign=false")
    return subprocess.check_output(["git", *author, *arguments], text=True).strip()


def after_writing(*names: str) -> Tested:
    """Appends to some files, and returns the state of the project."""
    for path in map(Path, names):
        path.parent.mkdir(exist_ok=True)
        with path.open("a") as file:
            file.write("x\n")
    return code_of(Path("harness.toml"), [SPEC], Path("../out"))


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The working folder is a subfolder of the project."""
    (tmp_path / "tests").mkdir()
    monkeypatch.chdir(tmp_path / "tests")
    monkeypatch.setenv("GIT_CEILING_DIRECTORIES", str(tmp_path.parent))


def test_with_git_every_change_of_the_repository_counts() -> None:
    Path(".gitignore").write_text("server.py\n*.log\n")
    after_writing("harness.toml", "server.py", "../library.py")
    git("init", "-q", "..")
    git("add", "..")
    git("commit", "-qm", "first")
    clean = after_writing()
    assert (clean.commit, clean.changes) == (git("rev-parse", "HEAD"), "")
    assert after_writing("harness.toml", "runs/a", "../out/a", "__pycache__/a", "a.log") == clean
    changes = ("../library.py", "../library.py", "../new.py", "../new.py", "server.py")
    assert len({clean, *map(after_writing, changes)}) == 6


def test_without_git_the_named_files_count() -> None:
    first = after_writing("server.py", "client.py")
    assert (first.commit, first.changes) == ("", "")
    assert after_writing("notes.txt") == first
    assert len({first, after_writing("server.py"), after_writing("client.py")}) == 3
