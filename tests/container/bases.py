"""Base images for the harness's container, which need no container registry."""

from __future__ import annotations

import io
import marshal
import re
import shutil
import subprocess
import sys
import sysconfig
import tarfile
import tomllib
from collections.abc import Iterable, Iterator
from importlib.machinery import SourceFileLoader
from importlib.metadata import Distribution, distribution
from importlib.util import MAGIC_NUMBER
from pathlib import Path
from zipfile import ZipFile

import pip
from packaging.requirements import Requirement

from harness.runtime.docker import hostbase
from harness.runtime.host_python import libraries
from tests.support.doc_pages import ROOT
from tests.support.packages import need_file

PROGRAMS = ("getent", "git", "id", "make", "mkdir", "sed", "setpriv", "stat", "tc")
"""What the Dockerfile and its entry point expect, beside the programs of the nodes' base."""
FOR_WHEELS = (
    "libdl.so.2",
    "libgcc_s.so.1",
    "libpthread.so.0",
    "librt.so.1",
    "libstdc++.so.6",
    "libz.so.1",
)
"""Libraries that compiled wheels expect on every Linux."""
CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt"
STDLIB = Path(sysconfig.get_path("stdlib"))
PIP = '#!/bin/sh\nTMPDIR=/dev/shm exec python3 /opt/pip.zip/pip "$@"\n'
"""Its temporary files are in memory, because the file system of a container can be slow."""
LABEL = "quorum-harness.test-base"


def docker(*arguments: str | Path) -> str:
    done = subprocess.run(["docker", *arguments], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.strip()


def from_host(tag: str, folder: Path) -> None:
    """A base of this host's programs, with wheels of all dependencies.

    The standard library and pip are archives with bytecode, because each step of a build may visit
    all files of the image, and each start of Python would compile the sources again.
    """
    need_file("/usr/sbin/nft", "nftables")
    need_file("/usr/sbin/iptables", "iptables")
    need_file("/usr/sbin/tc", "iproute2")
    _collect_wheels(folder / "wheels")
    (folder / "pip").write_text(PIP)
    (folder / "pip").chmod(0o755)
    home = Path(pip.__file__).parent
    _pack(home.rglob("*"), home.parent, folder / "pip.zip")
    programs = [Path(shutil.which(name, path=hostbase.PATH)) for name in PROGRAMS]
    of_nodes = io.BytesIO()
    hostbase.write(of_nodes)
    of_nodes.seek(0)
    archive = folder / "base.tar"
    with (
        tarfile.open(fileobj=of_nodes) as given,
        tarfile.open(archive, "w", dereference=True) as tar,
    ):
        present = {Path("/", entry.name): entry for entry in given}
        modules = {it for it in present if it.suffix == ".py" and it.is_relative_to(STDLIB)}
        _pack(modules, STDLIB, folder / "stdlib.zip")
        for path, entry in present.items():
            if path not in modules or path == STDLIB / "os.py":  # Python finds its home by it.
                tar.addfile(entry, given.extractfile(entry) if entry.isfile() else None)
        for path in {*programs, *_libraries(programs)} - {*present}:
            tar.add(path)
        tar.add(folder / "stdlib.zip", STDLIB.with_name("python{}{}.zip".format(*sys.version_info)))
        tar.add(folder / "wheels", "opt/wheels")
        tar.add(folder / "pip", "usr/local/bin/pip")
        tar.add(folder / "pip.zip", "opt/pip.zip")
    # pip installs programs beside its Python.
    path = f"{hostbase.PATH}:{sys.base_prefix}/bin"
    variables = f"PATH={path} PIP_FIND_LINKS=/opt/wheels PIP_NO_INDEX=1 PIP_COMPILE=0"
    _import(archive, tag, variables)


def _pack(paths: Iterable[Path], top: Path, archive: Path) -> None:
    """Writes an archive from which Python can import, with the bytecode of each module."""
    header = MAGIC_NUMBER + b"\1".ljust(12, b"\0")  # Python does not compare it with the source.
    with ZipFile(archive, "w", strict_timestamps=False) as packed:
        for path in paths:
            name = path.relative_to(top)
            if "__pycache__" not in name.parts:
                packed.write(path, name)
            if path.suffix == ".py":
                code = SourceFileLoader(path.stem, str(path)).get_code(path.stem)
                packed.writestr(f"{name}c", header + marshal.dumps(code))


def _libraries(programs: list[Path]) -> list[Path]:
    needed = libraries(programs)
    libc = next(path for path in needed if path.name == "libc.so.6")
    return [*needed, *map(libc.with_name, FOR_WHEELS)]


def _collect_wheels(folder: Path) -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    download = [sys.executable, "-m", "pip", "download", "--quiet", "--dest", folder]
    subprocess.run([*download, *project["build-system"]["requires"]], check=True)
    for name in {*_with_dependencies([*project["project"]["dependencies"], "pytest"])}:
        _write_wheel(distribution(name), folder)


def _with_dependencies(requirements: Iterable[str]) -> Iterator[str]:
    """The names of the installed packages that these requirements need."""
    for requirement in map(Requirement, requirements):
        if requirement.marker is None or requirement.marker.evaluate({"extra": ""}):
            package = distribution(requirement.name)
            yield package.name
            yield from _with_dependencies(package.requires or ())


def _write_wheel(package: Distribution, folder: Path) -> None:
    """Packs an installed package without its tests, which is faster than asking an index."""
    name = re.sub(r"[-.]", "_", package.name)
    tag = re.findall(r"Tag: (\S+)", package.read_text("WHEEL"))[-1]
    with ZipFile(folder / f"{name}-{package.version}-{tag}.whl", "w") as wheel:
        for file in package.files:
            if {"..", "__pycache__", "tests"}.isdisjoint(file.parts):
                wheel.write(file.locate(), file)


def plain_debian(tag: str, folder: Path) -> None:
    """Debian 13 with only apt, like the default base, and with this host's certificates."""
    need_file("mmdebstrap", "mmdebstrap")
    archive = folder / "base.tar"
    options = ["--variant=apt", "--dpkgopt=force-unsafe-io"]
    options.append(f"--customize-hook=upload {CERTIFICATES} /etc/host.crt")
    subprocess.run(["mmdebstrap", *options, "trixie", archive], check=True)
    variables = f"PATH={hostbase.PATH} PIP_CERT=/etc/host.crt"
    _import(archive, tag, variables)


def remove_with_descendants(base: str) -> None:
    """Removes a base, and the images that have inherited its label, such as stages of a build."""
    label = f"--filter=label={LABEL}={base}"
    while found := docker("image", "ls", "--quiet", label).split():
        docker("image", "rm", "--force", found[0])  # The newest one has no children.


def _import(archive: Path, tag: str, variables: str) -> None:
    docker("import", f"--change=ENV {variables}", f"--change=LABEL {LABEL}={tag}", archive, tag)
