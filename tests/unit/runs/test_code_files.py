"""Tests which files count as the code of a system."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from harness.runs.setup.code_files import CodeFiles
from harness.runtime.docker import origins

BINARY = "\0ELF"


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))


def write(files: dict[str, str]) -> None:
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)
        if text == BINARY or text.startswith("#!"):
            Path(name).chmod(0o755)


def names(files: CodeFiles) -> set[str]:
    return {os.path.relpath(path) for path in files.found}


@pytest.mark.parametrize(
    ("command", "files"),
    [
        ("db --config=Corefile", {"bin/db": BINARY, "Corefile": ""}),
        ("sh a/start.sh", {"a/start.sh": 'exec "$here/out/db"', "a/out/db": BINARY}),
        ("./start", {"start": "#!/bin/sh\nexec db", "bin/db": BINARY}),
        ("sh -c 'exec ./db -f db.conf'", {"db": BINARY, "db.conf": ""}),
        (
            "python3 a/main.py",
            {
                "a/main.py": "def late():\n    from shop import (disk)",
                "a/shop/__init__.py": "",
                "a/shop/disk.py": "from . import log\nfrom .wal.files import Segment",
                "a/shop/log.py": "",
                "a/shop/wal/files.py": "",
            },
        ),
        ("python3 -m shop", {"shop/__main__.py": "import disk", "shop/disk.py": ""}),
        ("env PYTHONPATH=src python3 main.py", {"main.py": "import disk", "src/disk.py": ""}),
        (
            "node main.js",
            {"main.js": "require('./a'); require('./b')", "a.js": "", "b/index.js": ""},
        ),
        ("java -cp 'lib/*:classes' Main", {"lib/db.jar": "\0", "classes/shop/Main.class": "\0"}),
    ],
)
def test_a_command_leads_to_all_its_code(command: str, files: dict[str, str]) -> None:
    write({**files, "other.py": "", "bin/other": BINARY, "shop/unused.py": ""})
    found = CodeFiles()
    found.add_command(command)
    assert names(found) == {*files}


def test_an_installed_package_counts_as_a_whole(monkeypatch: pytest.MonkeyPatch) -> None:
    package = {"site-packages/some_db/__init__.py": "", "site-packages/some_db/core.so": "\0"}
    write({**package, "client.py": "import os, harness, some_db"})
    monkeypatch.syspath_prepend(Path("site-packages").absolute())
    found = CodeFiles()
    found.add(Path("client.py"))
    assert names(found) == {*package, "client.py"}


def test_logs_data_and_results_are_no_code() -> None:
    others = ("db.log", "state.db", "harness.toml", "runs/a/start.sh", "old/a/start.sh")
    write({"start.sh": "db >db.log state.db harness.toml", **dict.fromkeys(others, "")})
    write({"old/results.sqlite": "", "summary.json": "", ".git/hook.sh": ""})
    found = CodeFiles([Path("harness.toml"), Path("runs")])
    found.add_command("sh start.sh")
    found.add(Path())
    assert names(found) == {"start.sh"}


def test_compose_has_built_mounted_and_ready_made_parts(tmp_path: Path) -> None:
    write({"db/Dockerfile": "", "db/src/main.go": "", "conf/db.conf": "", "unused/main.go": ""})
    file = {
        "services": {
            "a": {"build": {"context": "db"}, "image": "own"},
            "b": {"image": "cache:7", "volumes": ["./conf:/etc/db:ro"]},
            "c": {"build": "unused", "profiles": ["never"]},
        }
    }
    found = CodeFiles()
    for path in origins.paths_of(file, tmp_path):
        found.add(path)
    assert names(found) == {"db/Dockerfile", "db/src/main.go", "conf/db.conf"}
    assert origins.ready_made_images(file) == ["cache:7"]
