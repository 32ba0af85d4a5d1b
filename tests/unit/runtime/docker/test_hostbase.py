"""Tests the base image that is made of files of this host."""

from __future__ import annotations

import sys
import sysconfig
import tarfile
from pathlib import Path

import pytest

from harness.core.errors import EnvironmentFailure
from harness.runtime import host_python
from harness.runtime.docker import hostbase
from tests.conftest import unavailable

LDD = """\
/usr/bin/python3.11:
\tlinux-vdso.so.1 (0x00007f0bfaddb000)
\tlibm.so.6 => /lib/x86_64-linux-gnu/libm.so.6 (0x00007f0bfa53e000)
\tlibc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x00007f0bfa61e000)
\t/lib64/ld-linux-x86-64.so.2 (0x00007f0bfaddd000)
/usr/sbin/nft:
\tlibc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x00007f0bfa61e000)
\t/lib64/ld-linux-x86-64.so.2 (0x00007f0bfaddd000)
/usr/bin/static:
\tstatically linked
/usr/bin/other:
\tnot a dynamic executable
"""


def test_the_output_of_ldd() -> None:
    assert list(map(str, host_python.parse_ldd(LDD))) == [
        "/lib/x86_64-linux-gnu/libc.so.6",
        "/lib/x86_64-linux-gnu/libm.so.6",
        "/lib64/ld-linux-x86-64.so.2",
    ]


def test_a_missing_library() -> None:
    with pytest.raises(EnvironmentFailure, match=r"libgone\.so\.1"):
        host_python.parse_ldd("\tlibgone.so.1 => not found\n")


def test_the_interpreter_is_the_one_that_created_the_virtual_environment() -> None:
    python = host_python.interpreter()
    assert python.is_file()
    assert not python.is_symlink()
    assert f"{sys.version_info.major}.{sys.version_info.minor}" in python.name
    assert not python.is_relative_to(Path(sys.prefix)) or sys.prefix == sys.base_prefix


def test_the_fingerprint_is_stable() -> None:
    assert hostbase.fingerprint() == hostbase.fingerprint()


@pytest.mark.slow
def test_the_archive_holds_what_a_node_needs(tmp_path: Path) -> None:
    reason = hostbase.unavailable()
    if reason:
        unavailable(reason)
    path = tmp_path / "base.tar"
    with path.open("wb") as out:
        hostbase.write(out)
    with tarfile.open(path) as tar:
        entries = {entry.name: entry for entry in tar}
    library = sysconfig.get_path("stdlib").lstrip("/")
    assert f"{library}/asyncio/__init__.py" in entries
    assert str(host_python.interpreter()).lstrip("/") in entries
    assert entries[hostbase.PYTHON.lstrip("/")].issym()
    assert not [name for name in entries if "site-packages" in name or name.endswith(".pyc")]
    # Every user that a node may run as can read the files, and no file belongs to a user of this
    # host.
    assert all(entry.mode & 0o444 == 0o444 for entry in entries.values() if entry.isfile())
    assert {(entry.uid, entry.gid) for entry in entries.values()} == {(0, 0)}
    names = {Path(name).name for name in entries}
    assert {"sh", "cat", "ls"} <= names
    assert any(name.startswith("ld-linux") for name in names)
