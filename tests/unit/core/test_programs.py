"""Tests installing programs from package registries into a cache."""

from __future__ import annotations

import fcntl
import os
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Barrier

import pytest

from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.programs import Program
from harness.runtime import programs
from harness.target.adapters.custom.command_line import needs_of

MADE = Program("bin/tool", origin="crate:tool@1.2.3")
CARGO = """#!/bin/sh
while [ "$1" != --root ]; do shift; done
mkdir -p "$2/bin" && echo '#!/bin/sh' >"$2/bin/tool"
"""


@pytest.fixture
def cargo(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Creates a fake ``cargo``, which writes the program without building it."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    cargo = tmp_path / "cargo"
    cargo.write_text(CARGO)
    cargo.chmod(0o755)
    return cargo


def test_a_program_is_compiled_once(cargo: Path) -> None:
    assert programs.missing(MADE) == "tool is not installed here: harness get crate:tool@1.2.3"
    folder = programs.get(MADE.origin)
    assert programs.find(MADE) == folder / "bin" / "tool"
    assert programs.version(MADE) == "1.2.3"
    cargo.write_text("#!/bin/sh\nexit 1\n")
    assert programs.get(MADE.origin) == folder


def test_a_failed_installation_is_reported_and_leaves_no_files(cargo: Path) -> None:
    cargo.write_text(CARGO + "echo 'no such crate' >&2; exit 101\n")
    with pytest.raises(EnvironmentFailure, match="could not be installed: no such crate"):
        programs.get(MADE.origin)
    assert list((cargo.parent / "cache" / "quorum-harness").iterdir()) == []


@pytest.mark.parametrize(
    "origin", ["tool", "crate:tool", "npm:tool@1", "pypi:-e@1;x", "conda:-h@1"]
)
def test_a_wrong_origin_is_an_error(origin: str) -> None:
    with pytest.raises(UsageError):
        programs.get(origin)


PACKAGE = Program("bin/tool", origin="conda:tool@1.2.3")
CONDA = """#!/bin/sh
PATH=/usr/bin:/bin
echo "$@" >>"$0.calls"
while [ "$1" != --prefix ]; do shift; done
mkdir "$2" "$2/bin" || exit
printf '#!/bin/sh\\ncat %s/data' "$2" >"$2/bin/tool"
chmod +x "$2/bin/tool"
echo works >"$2/data"
"""
"""A fake installer. Its program works only in the folder in which it was installed."""


@pytest.fixture
def conda(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Creates a fake ``micromamba``, which is the only program on the PATH."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("PATH", str(tmp_path))
    conda = tmp_path / "micromamba"
    conda.write_text(CONDA)
    conda.chmod(0o755)
    return conda


@pytest.mark.parametrize("tool", ["micromamba", "mamba", "conda"])
def test_a_package_from_conda_forge_is_installed_once(conda: Path, tool: str) -> None:
    conda = conda.rename(conda.with_name(tool))
    folder = programs.get(PACKAGE.origin)
    assert programs.find(PACKAGE) == folder / "bin" / "tool"
    assert programs.run([PACKAGE.path], env={"PATH": os.defpath}).stdout == "works\n"
    assert programs.get("conda-forge:tool@1.2.3") == folder
    (call,) = conda.with_suffix(".calls").read_text().splitlines()
    assert "--override-channels --channel conda-forge " in call
    assert call.endswith(" tool=1.2.3")
    assert programs.find(MADE) is None, "the crate with the same name is another program"


def test_a_deleted_environment_is_installed_again(conda: Path) -> None:
    shutil.rmtree(programs.get(PACKAGE.origin).resolve())
    programs.get(PACKAGE.origin)
    assert programs.find(PACKAGE)


def test_a_missing_installer_is_named(conda: Path) -> None:
    conda.unlink()
    with pytest.raises(EnvironmentFailure, match=r"needs micromamba, mamba or conda\. Install"):
        programs.get(PACKAGE.origin)


@pytest.mark.parametrize(
    ("printed", "message"),
    [
        ("└─ tool =1.2.3 * does not exist (perhaps a typo)", "conda-forge has no tool 1.2.3 "),
        ("PackagesNotFoundError: The following packages", "conda-forge has no tool 1.2.3 "),
        ("critical libmamba Errors occurred:\n  no route\nadvice", "occurred: no route$"),
        ("CondaHTTPError: no route\n\nadvice", "could not be installed: no route$"),
        ("disk full", "could not be installed: disk full$"),
    ],
)
def test_a_failure_of_conda_is_one_line(conda: Path, printed: str, message: str) -> None:
    conda.write_text(f"{CONDA}echo '{printed}' >&2; exit 1")
    with pytest.raises(EnvironmentFailure, match=f"^.*{message}"):
        programs.get(PACKAGE.origin)
    assert not list(conda.parent.glob("cache/**/bin"))


def test_a_killed_installation_is_incomplete_and_is_repeated(conda: Path) -> None:
    pipe = conda.with_suffix(".pipe")
    os.mkfifo(pipe)
    conda.write_text(f"{CONDA}cat {pipe}")
    code = f"from harness.runtime import programs; programs.get({PACKAGE.origin!r})"
    with subprocess.Popen([sys.executable, "-c", code]) as first, pipe.open("w"):
        first.kill()
        assert first.wait() == -signal.SIGKILL
        assert programs.find(PACKAGE) is None
        # The installer still runs, so no other process may start a second one.
        (lock,) = conda.parent.glob("cache/**/*.lock")
        with lock.open() as file, pytest.raises(BlockingIOError):
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    conda.unlink()
    conda.write_text(CONDA)
    conda.chmod(0o755)
    programs.get(PACKAGE.origin)
    assert programs.find(PACKAGE)


def test_two_callers_at_once_install_once(conda: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    both, flock = Barrier(2, timeout=60), fcntl.flock

    def together(file, operation) -> None:
        both.wait()
        flock(file, operation)

    monkeypatch.setattr(fcntl, "flock", together)
    with ThreadPoolExecutor(2) as pool:
        first, second = pool.map(programs.get, [PACKAGE.origin] * 2)
    assert first == second
    assert len(conda.with_suffix(".calls").read_text().splitlines()) == 1


@pytest.mark.parametrize(("name", "version"), [("shop", "2.5"), ("./shop", None)])
def test_only_an_installed_server_is_asked_for_its_version(tmp_path, monkeypatch, name, version):
    """This server ignores its arguments, and creates a file wherever it is started."""
    (tmp_path / "shop").write_text(f"#!/bin/sh\n: >data; : >{tmp_path}/started; echo shop 2.5\n")
    (tmp_path / "shop").chmod(0o755)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path))
    (program,), _ = needs_of(f"{name} {{data}}")
    assert programs.version(program) == version
    assert (tmp_path / "started").exists() == bool(version)
    assert not (tmp_path / "data").exists()
