"""Copies the Python that runs this file to a folder, so that it works in any other image.

An init container runs this text with ``python3 -I -S -c TEXT FOLDER``. So it may import only the
standard library of Python 3.9. The copy has its own loader and libraries, and needs no environment
variable, which the server would inherit. It is started with::

    FOLDER/loader --library-path FOLDER/libraries FOLDER/bin/python3
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

_UNUSED = shutil.ignore_patterns(
    "site-packages", "dist-packages", "test", "idlelib", "ensurepip", "tkinter", "config-*"
)
_LIBRARY = re.compile(r"^\s*(\S+) => (/\S+)", re.MULTILINE)


def copy_python(folder: Path) -> None:
    """Copies the interpreter, the standard library, and the shared libraries of both."""
    mapped = re.findall(r"/\S*/ld-[^/\s]*$", Path("/proc/self/maps").read_text(), re.MULTILINE)
    if sys.version_info[:2] < (3, 9) or not mapped:
        sys.exit("--agent-image needs a dynamically linked Python 3.9 or newer")
    loader, standard = mapped[0], Path(os.__file__).parent
    # An init container runs again if its Pod's sandbox is replaced.
    shutil.rmtree(folder, ignore_errors=True)
    for name in ("bin", "libraries"):
        (folder / name).mkdir(parents=True)
    shutil.copy(loader, folder / "loader")
    shutil.copy(sys.executable, folder / "bin/python3")
    copy = folder / standard.parent.name / standard.name
    shutil.copytree(standard, copy, ignore=_UNUSED, ignore_dangling_symlinks=True)
    for program in (Path(sys.executable).resolve(), *standard.glob("lib-dynload/*.so")):
        # This fails for a module whose library the image lacks. Such a module never worked.
        listed = subprocess.run(
            [loader, "--list", program], capture_output=True, text=True, check=False
        )
        for name, path in _LIBRARY.findall(listed.stdout):
            library = folder / "libraries" / Path(name).name
            if not library.exists():
                shutil.copy(path, library)


if __name__ == "__main__":
    copy_python(Path(sys.argv[1]))
