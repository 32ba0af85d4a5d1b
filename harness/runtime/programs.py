"""Third-party programs that nodes run: finds them on this host, reads their versions and installs
them."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.programs import CONDA, Program, kept
from harness.core.util.children import last_lines

_VERSION_S = 10.0


def run(
    argv: Sequence[str],
    timeout_s: float | None = None,
    env: Mapping[str, str] | None = None,
    pass_fds: Sequence[int] = (),
    cwd: str | None = None,
) -> subprocess.CompletedProcess[str]:
    """Runs a command and returns its output. If it cannot be started, or takes too long, its status
    is 1 and its standard error says why."""
    try:
        return subprocess.run(
            argv,
            check=False,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=timeout_s,
            env=env,
            pass_fds=pass_fds,
            cwd=cwd,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return subprocess.CompletedProcess(argv, 1, "", str(error))


def find(program: Program) -> Path | None:
    """The program's path on this host; None if it is not installed."""
    found = shutil.which(program.path)
    if found is None and "/" in program.path and Path(program.path).is_file():
        found = program.path
    return Path(found) if found else None


def missing(program: Program) -> str | None:
    """The reason why the program cannot run here, and how to install it. None if it can."""
    if find(program):
        return None
    remedy = f": {program.remedy}" if program.remedy else ""
    return f"{program.title} is not installed here{remedy}"


def version(program: Program) -> str | None:
    """The program's version; None if the program is not installed or its version is unknown.

    If the program has an ``origin``, the version is the end of this text (``crate:rnacos@0.8.8``).
    Otherwise the program prints its version, or the name of a file beside it contains the version
    (``zookeeper-3.8.0.jar`` beside ``zookeeper.jar``).
    """
    path = find(program)
    if path is None or program.version is None:
        return None
    if program.origin:
        return program.origin.partition("@")[2]
    if not program.version:
        text = " ".join(it.name for it in path.parent.glob(f"{path.stem}-[0-9]*"))
    else:
        # A server that ignores these arguments must not create its files in the user's folder.
        with TemporaryDirectory(prefix="harness-", ignore_cleanup_errors=True) as folder:
            text = run([str(path.absolute()), *program.version], _VERSION_S, cwd=folder).stdout
    number = re.search(r"\d+(\.\d+)+[\w+-]*", text)
    return number[0] if number else None


def get(origin: str) -> Path:
    """Installs a program from conda-forge, PyPI or crates.io into the cache, unless it is there,
    and returns its folder. The folder exists only if the installation is complete.

    Raises:
        UsageError: the origin is not valid (see :class:`~harness.core.programs.Program`).
        EnvironmentFailure: the installation failed; the message says why.
    """
    match = re.fullmatch(r"(conda|conda-forge|pypi|crate):(\w[\w.-]*)@([\w.+-]+)", origin)
    if match is None:
        raise UsageError(
            f"{origin!r} is not conda:NAME@VERSION, pypi:NAME@VERSION or crate:NAME@VERSION"
        )
    kind, name, number = match.groups()
    folder = kept(origin)
    if folder.is_dir():
        return folder
    folder.parent.mkdir(parents=True, exist_ok=True)
    if kind in CONDA:
        _get_from_conda_forge(name, number, folder)
        return folder
    # Install into a temporary folder first, so that an interrupted installation never looks
    # complete.
    with TemporaryDirectory(dir=folder.parent, prefix=f"{folder.name}.") as scratch:
        root = Path(scratch, "installed")
        if kind == "pypi":
            command = [sys.executable, "-m", "pip", "install", "--quiet", "--no-deps"]
            command += ["--disable-pip-version-check", "--target", str(root), f"{name}=={number}"]
        else:
            command = ["cargo", "install", "--quiet", "--locked", "--root", str(root)]
            command += [f"{name}@{number}"]
        _install(origin, command)
        for path in root.glob("**/*bin/*"):
            path.chmod(path.stat().st_mode | 0o111)  # wheels may lack this permission
        if not folder.is_dir():  # another process may have been faster
            root.rename(folder)
    return folder


def _get_from_conda_forge(name: str, number: str, folder: Path) -> None:
    """Creates a conda environment beside ``folder``, and then ``folder`` as a link to it.

    An environment contains its own path, so it cannot be renamed when it is complete.
    """
    import fcntl  # Windows lacks it, and every run imports this module

    origin = f"conda:{name}@{number}"
    tool = next(filter(shutil.which, ("micromamba", "mamba", "conda")), None)
    if tool is None:
        raise EnvironmentFailure(
            f"{origin} needs micromamba, mamba or conda. Install one of them, for example from "
            "https://conda-forge.org/download."
        )
    environment = Path(f"{folder}.env").absolute()
    with Path(f"{folder}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if folder.is_dir():  # another process was faster
            return
        folder.unlink(missing_ok=True)  # the link remains if the user deletes the environment
        shutil.rmtree(environment, ignore_errors=True)  # left by an interrupted installation
        command = [tool, "create", "--yes", "--override-channels", "--channel", "conda-forge"]
        command += ["--prefix", str(environment), f"{name}={number}"]
        # The installer inherits the lock, because it continues if this process is killed.
        done = run(command, pass_fds=[lock.fileno()])
        if done.returncode == 0:
            folder.symlink_to(environment.name)
            return
        shutil.rmtree(environment, ignore_errors=True)
    if re.search(rf"PackagesNotFound|─ {re.escape(name)} [^,\n]*does not exist", done.stderr):
        raise EnvironmentFailure(
            f"conda-forge has no {name} {number} for this platform. "
            f"`{tool} search -c conda-forge {name}` lists the versions."
        )
    # These installers print general advice after the error.
    error = re.search(r"^(?:critical +libmamba|\w+Error:) (.*:\n.*|.*)", done.stderr, re.MULTILINE)
    reason = " ".join(error[1].split()) if error else _last_line(done.stderr)
    raise EnvironmentFailure(f"{origin} could not be installed: {reason}")


def _install(origin: str, command: Sequence[str]) -> None:
    if shutil.which(command[0]) is None:
        raise EnvironmentFailure(f"{origin} needs {command[0]}. Install it from https://rustup.rs.")
    # A tested program need not be fast. Without optimization it compiles in a third of the time.
    env = {**os.environ, "CARGO_PROFILE_RELEASE_OPT_LEVEL": "0"}
    done = run(command, env=env)
    if done.returncode != 0:
        raise EnvironmentFailure(f"{origin} could not be installed: {_last_line(done.stderr)}")


def _last_line(text: str) -> str:
    return last_lines(text, 1) or "no reason given"
