"""Builds the initial RAM disk: just enough of this host's Python to run :mod:`.init`."""

from __future__ import annotations

import functools
import stat
from collections.abc import Mapping
from pathlib import Path, PurePosixPath

from harness.core.errors import EnvironmentFailure
from harness.core.util.children import last_lines
from harness.optional.vm import init
from harness.optional.vm.inputs import compiled
from harness.runtime.host_python import interpreter, libraries
from harness.runtime.programs import run

START = (
    "LD_LIBRARY_PATH=/python PYTHONHOME=/python PYTHONPATH=/python PYTHONHASHSEED=0 PYTHONUTF8=1 "
    "rdinit=/python/python -- -S /init.py"
)
"""The end of the kernel's command line."""

_LIST_MODULES = """\
import sys, encodings.ascii, encodings.utf_8
exec(open(sys.argv[1]).read(), {})
for name, module in sys.modules.items():
    if module.__spec__ and module.__spec__.has_location:
        print(name, module.__file__)
"""


@functools.cache
def ram_disk(kernel_modules: Path) -> bytes:
    """Returns an archive with :mod:`.init`, and all that it needs of Python and the kernel.

    Equal files give equal bytes.
    """
    programs = [interpreter()]
    files = {"python/python": programs[0], "init.py": Path(init.__file__)}
    files |= {name: kernel_modules / "kernel" / name for name in init.MODULES}
    done = run([str(programs[0]), "-I", "-S", "-c", _LIST_MODULES, init.__file__])
    if done.returncode:
        raise EnvironmentFailure(f"This Python cannot start a guest: {last_lines(done.stderr, 1)}")
    for line in done.stdout.splitlines():
        name, file = line.split(" ", 1)
        if (path := Path(file)).suffix == ".py":
            inner = "/__init__" if path.stem == "__init__" else ""
            files[f"python/{name.replace('.', '/')}{inner}.pyc"] = path
        else:
            files[f"python/{path.name}"] = path
            programs.append(path)
    for path in libraries(programs):
        files[f"python/{path.name}"] = path
    files["lib64/ld-linux-x86-64.so.2"] = files["python/ld-linux-x86-64.so.2"]
    contents = {
        name: compiled(path) if name.endswith(".pyc") else path.read_bytes()
        for name, path in files.items()
    }
    return _cpio(contents)


def _cpio(files: Mapping[str, bytes]) -> bytes:
    """An archive in the format ``newc`` of cpio(5)."""
    folders = {str(parent) for name in files for parent in PurePosixPath(name).parents}
    archive = bytearray()
    for name in (*sorted({*files, *folders}), "TRAILER!!!"):
        content = files.get(name, b"")
        kind = stat.S_IFDIR if name in folders else stat.S_IFREG
        fields = {
            "ino": 0,
            "mode": kind | 0o755,
            "uid": 0,
            "gid": 0,
            "nlink": 1,
            "mtime": 0,
            "filesize": len(content),
            "devmajor": 0,
            "devminor": 0,
            "rdevmajor": 0,
            "rdevminor": 0,
            "namesize": len(name) + 1,
            "check": 0,
        }
        digits = "".join(f"{value:08x}" for value in fields.values())
        head = f"070701{digits}{name}\0".encode()
        for part in (head, content):
            archive += part + bytes(-len(part) % 4)
    return bytes(archive)
