"""Fetches Debian's kernel for virtual machines, without apt and without root."""

from __future__ import annotations

import io
import lzma
import os
import re
import shutil
import tarfile
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.core.errors import EnvironmentFailure
from harness.core.programs import kept
from harness.optional.vm.cache import digest_of
from harness.runtime.programs import run

KERNEL = "debian:linux@6.1"
MIRROR = "https://deb.debian.org/debian"
SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
NEEDS_KMOD = "kmod is missing (Debian: apt-get install kmod)"
_AR_HEADER_BYTES = 60
"""The header of a member of an ``ar`` archive. It begins with the member's name."""


def modules() -> Path | None:
    """The folder of the kernel's modules. None if the kernel was not fetched."""
    return next(kept(KERNEL).glob("lib/modules/*"), None)


def get_kernel() -> Path:
    """Installs the kernel into the cache, unless it is there, and returns its folder.

    Raises:
        EnvironmentFailure: the installation failed.
    """
    folder = kept(KERNEL)
    if folder.is_dir():
        return folder
    if (depmod := shutil.which("depmod", path=SYSTEM_PATH)) is None:
        raise EnvironmentFailure(f"{KERNEL} could not be installed: {NEEDS_KMOD}")
    try:
        folder.parent.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(dir=folder.parent, prefix=f"{folder.name}.") as scratch:
            root = Path(scratch, "installed")
            _unpack(_download(), root)
            (release,) = root.glob("lib/modules/*")
            done = run([depmod, "--basedir", str(root), release.name])
            if done.returncode:
                raise ValueError(done.stderr.strip())
            if not folder.is_dir():  # another process may have been faster
                root.rename(folder)
    except OSError as error:
        raise EnvironmentFailure(
            f"Cannot write to {folder.parent}: {error.strerror}. Set XDG_CACHE_HOME to another "
            "folder."
        ) from error
    except (ValueError, lzma.LZMAError) as error:
        raise EnvironmentFailure(f"{KERNEL} could not be installed: {error}") from error
    return folder


def _download() -> bytes:
    mirror = os.environ.get("HARNESS_DEBIAN_MIRROR", MIRROR)
    try:
        return _package(mirror)
    except (OSError, ValueError, lzma.LZMAError) as error:
        raise EnvironmentFailure(
            f"{KERNEL} could not be installed from {mirror}: {error}. HARNESS_DEBIAN_MIRROR can "
            "name another mirror."
        ) from error


def _package(mirror: str) -> bytes:
    """Downloads the package of Debian's current cloud kernel, and checks its checksum."""
    from urllib.request import urlopen  # slow to load

    def fetch(path: str) -> bytes:
        with urlopen(f"{mirror}/{path}", timeout=60) as response:
            return bytes(response.read())

    index = lzma.decompress(fetch("dists/bookworm/main/binary-amd64/Packages.xz")).decode()

    def field(package: str, name: str) -> str:
        if found := re.search(rf"Package: {re.escape(package)}\n(?:.+\n)*?{name}: (\S+)", index):
            return found[1]
        raise ValueError(f"there is no package {package}")

    name = field("linux-image-cloud-amd64", "Depends")
    package = fetch(field(name, "Filename"))
    if digest_of(package) != field(name, "SHA256"):
        raise ValueError(f"{name} has a wrong checksum")
    return package


def _unpack(package: bytes, folder: Path) -> None:
    """Extracts the kernel and its modules from a Debian package.

    The package is an archive of ``ar``, whose last member has the files.
    """
    data = package[package.index(b"data.tar.xz") + _AR_HEADER_BYTES :]
    with tarfile.open(fileobj=io.BytesIO(data), mode="r:xz") as archive:
        for member in archive:
            is_needed = member.name.startswith(("./boot/vmlinuz", "./lib/modules/"))
            if is_needed and member.isfile() and ".." not in member.name:
                path = folder / member.name
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes((archive.extractfile(member) or io.BytesIO()).read())
