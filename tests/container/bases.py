"""Base images for the harness's container, which need no container registry."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tarfile
import tomllib
from pathlib import Path

import pip

from harness.runtime.docker import hostbase
from harness.runtime.host_python import libraries
from tests.conftest import unavailable
from tests.support.doc_pages import ROOT
from tests.support.packages import need_file

PROGRAMS = ("getent", "git", "id", "make", "mkdir", "sed", "setpriv", "stat", "tc")
"""What the Dockerfile and its entry point expect, beside the programs of the nodes' base."""
FOR_WHEELS = ("libdl.so.2", "libgcc_s.so.1", "libpthread.so.0", "librt.so.1")
"""Libraries that compiled wheels expect on every Linux."""
CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt"
LABEL = "quorum-harness.test-base"


def docker(*arguments: str | Path) -> str:
    done = subprocess.run(["docker", *arguments], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.strip()


def from_host(tag: str, folder: Path) -> None:
    """A base of this host's programs, with wheels of the compiled core and of all dependencies."""
    need_file("/usr/sbin/nft", "nftables")
    need_file("/usr/sbin/iptables", "iptables")
    need_file("/usr/sbin/tc", "iproute2")
    _collect_wheels(folder / "wheels")
    (folder / "pip").write_text('#!/bin/sh\nexec python3 /opt/pip/__pip-runner__.py "$@"\n')
    (folder / "pip").chmod(0o755)
    programs = [Path(shutil.which(name, path=hostbase.PATH)) for name in PROGRAMS]
    archive = folder / "base.tar"
    with archive.open("wb") as file:
        hostbase.write(file)
    with tarfile.open(archive, "a", dereference=True) as tar:
        present = {Path("/", name) for name in tar.getnames()}
        for path in {*programs, *_libraries(programs)} - present:
            tar.add(path)
        tar.add(folder / "wheels", "opt/wheels")
        tar.add(folder / "pip", "usr/local/bin/pip")
        tar.add(Path(pip.__file__).parent, "opt/pip")
    # pip installs programs beside its Python.
    path = f"{hostbase.PATH}:{sys.base_prefix}/bin"
    variables = f"PATH={path} PIP_FIND_LINKS=/opt/wheels PIP_NO_INDEX=1 PIP_COMPILE=0"
    _import(archive, tag, variables)


def _libraries(programs: list[Path]) -> list[Path]:
    needed = libraries(programs)
    libc = next(path for path in needed if path.name == "libc.so.6")
    return [*needed, *map(libc.with_name, FOR_WHEELS)]


def _collect_wheels(folder: Path) -> None:
    core = next(Path(sys.prefix).glob("native/*.whl"), None)
    if core is None:
        unavailable("`make test` has built no wheel of the compiled core: install Rust")
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    wanted = [*project["build-system"]["requires"], *project["project"]["dependencies"], "pytest"]
    download = [sys.executable, "-m", "pip", "download", "--quiet", "--dest", folder]
    subprocess.run([*download, core, *wanted], check=True)


def plain_debian(tag: str, folder: Path) -> None:
    """Debian 13 with only apt, like the default base. It trusts this host's certificates."""
    need_file("mmdebstrap", "mmdebstrap")
    archive = folder / "base.tar"
    options = ["--variant=apt", "--dpkgopt=force-unsafe-io"]
    options.append(f"--customize-hook=upload {CERTIFICATES} /etc/host.crt")
    subprocess.run(["mmdebstrap", *options, "trixie", archive], check=True)
    variables = f"PATH={hostbase.PATH} PIP_CERT=/etc/host.crt CARGO_HTTP_CAINFO=/etc/host.crt"
    _import(archive, tag, variables)


def remove_with_descendants(base: str) -> None:
    """Removes a base, and the images that have inherited its label, such as stages of a build."""
    label = f"--filter=label={LABEL}={base}"
    while found := docker("image", "ls", "--quiet", label).split():
        docker("image", "rm", "--force", found[0])  # The newest one has no children.


def _import(archive: Path, tag: str, variables: str) -> None:
    docker("import", f"--change=ENV {variables}", f"--change=LABEL {LABEL}={tag}", archive, tag)
