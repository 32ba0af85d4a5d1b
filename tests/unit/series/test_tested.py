"""Tests which changes of a project count as changes of the tested code."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from harness.core.plan import RunSpec
from harness.runs.setup import tested_code
from harness.runs.setup.tested_code import code_now
from harness.runtime.docker import compose_config, origins
from harness.series import tested
from harness.suite_results.novelty import Tested

SPEC = RunSpec(server="python3 server.py {address}", client="client.py:Shop")
OUTPUTS = "runs/results.sqlite", "runs/a/b", "harness-accepted.toml", "__pycache__/a"


def git(*arguments: str) -> str:
    author = ("-c", "user.name=A", "-c", "user.email=a@example.org", "-c", "commit.gpgsign=false")
    return subprocess.check_output(["git", *author, *arguments], text=True).strip()


def after_writing(*names: str, spec: RunSpec = SPEC) -> Tested:
    """Appends to some files, and returns the state of the project."""
    for path in map(Path, names):
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("a") as file:
            file.write("x\n")
    return tested.tested_of(code_now([spec]), Path("harness.toml"))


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
    assert after_writing("harness.toml", "a.log", *OUTPUTS) == clean
    changes = ("../library.py", "../library.py", "../new.py", "../new.py", "server.py")
    assert len({clean, *map(after_writing, changes)}) == 6


def test_without_git_each_file_of_the_folder_counts() -> None:
    first = after_writing("server.py", "client.py")
    assert (first.commit, first.changes) == ("", "")
    assert after_writing(*OUTPUTS, ".cache/a", "../other.py") == first
    changes = "server.py", "client.py", "pom.xml", "src/raft.proto"
    assert len({first, *map(after_writing, changes)}) == 5


@pytest.mark.parametrize(
    ("command", "file"),
    [
        ("db --config-dir ../conf.d", "../conf.d/storage.json"),
        ("db --config=../Corefile", "../Corefile"),
        ("db -f '../my conf'", "../my conf"),
        ("java -cp '../lib/*:../classes' Main", "../lib/db.jar"),
        ("java -cp '../lib/*:../classes' Main", "../classes/shop/Main.class"),
        ("db {data}", "../bin/db"),
        ("sh start.sh", "../bin/db"),
        ("sh start.sh", "../out/helper"),
    ],
)
def test_what_a_command_names_counts_outside_the_project(command, file, monkeypatch) -> None:
    spec = RunSpec(server=command)
    monkeypatch.setenv("PATH", str(Path("../bin").resolve()))
    Path("start.sh").write_text('"$here/../out/helper" && exec db >../db.log')
    after_writing(file, spec=spec)
    Path(file).chmod(0o755)
    first = after_writing("../db.log", spec=spec)
    assert after_writing("../db.log", spec=spec) == first != after_writing(file, spec=spec)


def test_a_folder_with_too_many_files_always_counts_as_changed(monkeypatch) -> None:
    monkeypatch.setattr(tested_code, "MOST_FILES", 2)
    assert after_writing("server.py", "a") == after_writing()
    assert after_writing("b") != after_writing()


def test_a_build_counts_with_its_whole_context_and_its_base(tmp_path, monkeypatch) -> None:
    context, layers = tmp_path / "db", {"golang:1": "a", "cache:7": "b"}
    services = {
        "a": {"build": {"context": str(context)}, "image": "own"},
        "b": {"image": "cache:7"},
        "c": {"build": str(tmp_path / "unused"), "profiles": ["never"]},
    }
    monkeypatch.setattr(compose_config, "read", lambda *_: {"name": "x", "services": services})
    monkeypatch.setattr(origins, "contents", lambda tags: {it: layers[tags[it]] for it in tags})
    spec = RunSpec(compose="compose.yaml", target="etcd")
    after_writing("compose.yaml", "../db/go.sum", spec=spec)
    (context / "Dockerfile").write_text("FROM golang:1\nCOPY . .\n")
    (context / ".dockerignore").write_text("node_modules\n")
    first = after_writing(spec=spec)
    assert after_writing("../db/node_modules/a/b.js", "../unused/main.go", spec=spec) == first
    changed = [after_writing(f"../db/{name}", spec=spec) for name in ("go.sum", "a/raft.proto")]
    for image in layers:
        layers[image] = "new"
        changed.append(after_writing(spec=spec))
    assert len({first, *changed}) == 5
