"""Tests what the Makefile installs and runs on different machines."""

from __future__ import annotations

import os
import re
import subprocess
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).parents[2]


def fake(program: Path, script: str) -> None:
    program.parent.mkdir(exist_ok=True)
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)


def make(folder: Path, *arguments: str) -> str:
    """Runs make. ``folder`` is the environment, and its programs come first."""
    return subprocess.check_output(
        ["make", f"VENV={folder}", *arguments],
        cwd=ROOT,
        env={"PATH": f"{folder}:{os.environ['PATH']}"},
        text=True,
    )


@pytest.mark.parametrize(
    ("abi", "arguments", "is_pinned"),
    [
        ("cpython-311-x86_64-linux-gnu", [], True),
        ("cpython-311-x86_64-linux-gnu", ["CONSTRAINTS="], False),
        ("cpython-314-x86_64-linux-gnu", [], False),
        ("cpython-311-darwin", [], False),
    ],
)
def test_the_pins_apply_only_to_their_platform(tmp_path, abi, arguments, is_pinned):
    fake(tmp_path / "bin" / "python", f"echo {abi}")
    commands = make(tmp_path, "--dry-run", f"{tmp_path}/.installed-dev", *arguments)
    assert ("--constraint" in commands) == is_pinned


def test_each_dependency_has_a_pin_that_fits():
    lines = (ROOT / "constraints.txt").read_text().splitlines()
    pairs = (line.split("==") for line in lines if not line.startswith("#"))
    pins = {canonicalize_name(name): version for name, version in pairs}
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    for group in (project["dependencies"], *project["optional-dependencies"].values()):
        for needed in map(Requirement, group):
            if not needed.name.startswith(project["name"]):
                pin = pins.get(canonicalize_name(needed.name))
                assert pin and pin in needed.specifier, f"{needed}: Run `make constraints`."


def files_in(names: list[str]) -> set[Path]:
    paths = [ROOT / name for name in names]
    return {
        file for path in paths for file in (path.rglob("test_*.py") if path.is_dir() else [path])
    }


def test_each_test_file_is_in_exactly_one_part_of_the_soak(tmp_path):
    commands = re.findall(r"/bin/pytest .*", make(tmp_path, "--dry-run", "soak"))
    parts = [
        files_in(re.findall(r" (tests\S*)", command))
        - files_in(re.findall(r"--ignore=(\S+)", command))
        for command in commands
    ]
    assert all(parts)
    assert sorted(file for part in parts for file in part) == sorted(files_in(["tests"]))


@pytest.mark.parametrize(
    ("settings", "status", "installers"),
    [("", 0, ["uv"]), ("", 1, ["uv", "pip"]), ("global.index-url=x", 0, ["pip"])],
)
def test_pip_installs_what_uv_cannot(tmp_path, settings, status, installers):
    fake(tmp_path / "bin/pip", f"echo pip $* {settings}")
    fake(tmp_path / "bin/uv", f"echo uv $*; exit {status}")
    output = make(tmp_path, "--silent", f"{tmp_path}/.installed-dev")
    assert re.findall(r"(?m)^(\w+) .*--editable", output) == installers
