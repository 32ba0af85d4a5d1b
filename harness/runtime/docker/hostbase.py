"""Creates a base image from this host's own files, for hosts that cannot reach a registry.

This is only possible on Linux with glibc. The image contains Python with its standard library, a
shell, the firewall tools, and the shared libraries that these need, all under the same paths as on
the host.
"""

from __future__ import annotations

import hashlib
import io
import platform
import re
import shutil
import sys
import sysconfig
import tarfile
from pathlib import Path
from typing import IO

from harness.core.errors import EnvironmentFailure
from harness.runtime.host_python import interpreter, libraries

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
PYTHON = "/usr/local/bin/python3"
"""The path of Python in the image, as in the official Python images."""

TOOLS = (
    *("sh", "cat", "ls", "sleep", "env", "ip", "tc", "nft", "nsenter"),
    *(
        f"{family}{variant}{action}"
        for family in ("iptables", "ip6tables")
        for variant in ("", "-nft", "-legacy")
        for action in ("", "-save", "-restore")
    ),
)
_EXTRAS = (
    *(
        f"{folder}/{pattern}"
        for folder in ("usr/lib/*-linux-gnu", "usr/lib64", "usr/lib")
        # xtables loads its matches, and the C library its name services, by name at run time, so
        # ldd does not list them.
        for pattern in ("xtables/*", "libnss_files*", "libnss_dns*")
    ),
    *(f"etc/{name}" for name in ("nsswitch.conf", "protocols", "services", "ethertypes")),
    "etc/ld.so.cache",
    "etc/localtime",
    "usr/share/zoneinfo/UTC",
)
_EXCLUDED = re.compile(
    r"test|tests|idlelib|tkinter|turtledemo|ensurepip|lib2to3|pydoc_data|config-.*|__pycache__|"
    r"(site|dist)-packages|(_tkinter\.|_test|_ctypes_test\.|_xxtestfuzz\.|xxlimited).*|"
    r".*\.(pyc|a|exe|whl)"
)
"""Files and folders of the standard library that nodes do not need."""
_ACCOUNTS = {
    "etc/passwd": "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/sh\n",
    "etc/group": "root:x:0:\nnogroup:x:65534:\n",
}
_FOLDERS = ("dev", "etc", "node", "proc", "root", "run", "sys", "tmp", "usr/local/bin", "var/tmp")


def unavailable() -> str | None:
    """The reason why no base image can be made from this host's files. None if it can."""
    if sys.platform != "linux":
        return "the host is not Linux"
    if platform.libc_ver()[0] != "glibc":
        return "the host's C library is not glibc"
    if shutil.which("ldd") is None:
        return "the host has no ldd"
    return None


def fingerprint() -> str:
    """A hash of what the base image depends on: Python, the C library, the tools, this file."""
    digest = hashlib.sha256(Path(__file__).read_bytes())
    digest.update(repr((sys.version, platform.libc_ver(), platform.machine())).encode())
    for path in (interpreter(), *_tools()):
        stat = path.stat()
        digest.update(f"{path} {stat.st_size} {stat.st_mtime_ns}\0".encode())
    return digest.hexdigest()


def write(out: IO[bytes]) -> None:
    """Writes the base image as an uncompressed tar archive.

    It contains no links, but copies of the files to which the host's links lead.

    Raises:
        EnvironmentFailure: no base image can be made (:func:`unavailable`).
    """
    reason = unavailable()
    if reason:
        raise EnvironmentFailure(f"no base image can be made from this host's files: {reason}")
    python = interpreter()
    modules = {
        sysconfig.get_path("stdlib"),
        sysconfig.get_path("platstdlib", vars={"platbase": sys.base_exec_prefix}),
    }
    extras = [path for pattern in _EXTRAS for path in Path("/").glob(pattern) if path.is_file()]
    programs = [python, *_tools(), *(path for path in extras if ".so" in path.name)]
    for folder in modules:
        compiled = Path(folder, "lib-dynload").glob("*.so")
        programs += [path for path in compiled if not _EXCLUDED.fullmatch(path.name)]
    files = {python, *_tools(), *extras, *libraries(programs)}
    with tarfile.open(fileobj=out, mode="w", format=tarfile.GNU_FORMAT, dereference=True) as tar:
        for name in _FOLDERS:
            entry = tarfile.TarInfo(name)
            entry.type, entry.mode = tarfile.DIRTYPE, 0o1777 if "tmp" in name else 0o755
            tar.addfile(entry)
        for path in sorted([*modules, *map(str, files)]):
            tar.add(path, filter=_as_root)
        for name, text in _ACCOUNTS.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(text)
            tar.addfile(entry, io.BytesIO(text.encode()))
        if str(python) != PYTHON:
            entry = tarfile.TarInfo(PYTHON.lstrip("/"))
            entry.type, entry.linkname = tarfile.SYMTYPE, str(python)
            tar.addfile(entry)


def _tools() -> list[Path]:
    found = (shutil.which(tool, path=PATH) for tool in TOOLS)
    # The steps of a build expect their shell at this path.
    return [Path("/bin/sh"), *(Path(path) for path in found if path)]


def _as_root(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
    # The image must not depend on who owns the files on this host, and every user must be able to
    # read them.
    if _EXCLUDED.fullmatch(Path(entry.name).name):
        return None
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = "root"
    entry.mode |= 0o444 | (0o111 if entry.mode & 0o100 else 0)
    return entry
