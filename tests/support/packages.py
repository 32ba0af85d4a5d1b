"""Installs the packages that tests need. Debian's packages need root and apt-get."""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
import time
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from tempfile import gettempdir

from harness.core.errors import EnvironmentFailure
from harness.optional.vm import kernel, machine
from harness.runtime import programs
from tests.conftest import CI, unavailable

SYSTEMD = Path("/run/systemd/system")
UPDATED = Path(gettempdir(), "quorum-harness-apt.updated")
INSTALL_S, FRESH_S = 250, 1800
PATIENT = ("-o", "Acquire::Retries=3", "-o", "DPkg::Lock::Timeout=120")
"""Options of apt-get: retry downloads, and wait while another process installs packages."""


def need_file(file: str, *packages: str) -> None:
    """Installs ``packages`` if ``file`` is missing.

    ``file`` is the name of a program, or a path. If it is still missing afterwards, the test is
    skipped. Under CI, the test fails.
    """
    missing = _missing(file, packages)
    if missing:
        unavailable(missing)


def need_programs(origin: str) -> Path:
    """Installs a package as ``harness get`` does, and returns the folder with its programs.

    If this is not possible, the test is skipped. Under CI, the test fails.
    """
    try:
        return programs.get(origin) / "bin"
    except EnvironmentFailure as error:
        unavailable(str(error))


def need_emulator() -> None:
    """Installs QEMU, and puts the kernel of the emulated machine into the harness's cache."""
    need_file(machine.QEMU, "qemu-system-x86")
    need_file("/sbin/modprobe", "kmod")
    try:
        kernel.get_kernel()
    except EnvironmentFailure as error:
        unavailable(str(error))


@cache
def _missing(file: str, packages: Sequence[str]) -> str | None:
    remedy = f"apt-get install {' '.join(packages)}"
    if shutil.which(file) or Path(file).is_file():
        return None
    if SYSTEMD.exists() and not CI:
        # Packages may start services, which only the owner of the machine should decide.
        return f"no {file}: {remedy}"
    why = install(*packages)
    return None if shutil.which(file) or Path(file).is_file() else f"no {file} ({why}): {remedy}"


def install(*packages: str) -> str:
    """Tries to install the packages.

    Returns an explanation to show if a program is still missing afterwards.
    """
    if os.geteuid() != 0 or shutil.which("apt-get") is None:
        return "this user cannot install packages"
    with (Path(gettempdir()) / "quorum-harness-apt.lock").open("w") as lock:
        # Several test processes may install packages. ``apt-get update`` does not wait for others.
        fcntl.flock(lock, fcntl.LOCK_EX)
        # Other tests wait for the lock within their time limits, so they share one update.
        if not UPDATED.exists() or time.time() - UPDATED.stat().st_mtime > FRESH_S:
            if error := _apt_get("update"):
                return error
            UPDATED.touch()
        error = _apt_get("install", "-y", "--no-install-recommends", *packages)
        return error or "installed, but not found"


def _apt_get(*arguments: str) -> str:
    """Returns an error message, which is empty after a success."""
    # A lab (tests/remote/labs) has its own network, from which no package can be downloaded.
    network = os.environ.get("QUORUM_LAB_HOST_NETWORK")
    on_host = ["nsenter", f"--net={network}"] if network else []
    done = subprocess.run(
        [*on_host, "apt-get", "-qq", *PATIENT, *arguments],
        capture_output=True,
        text=True,
        timeout=INSTALL_S,
        check=False,
        env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"},
    )
    if done.returncode != 0:
        words = (done.stderr.strip().splitlines() or ["no reason given"])[-1]
        return f"apt-get {arguments[0]}: {words}"
    return ""
