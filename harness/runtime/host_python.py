"""Finds this host's Python, and the shared libraries of programs."""

import re
import subprocess
import sys
from collections.abc import Iterable
from os.path import normpath
from pathlib import Path

from harness.core.errors import EnvironmentFailure


def interpreter() -> Path:
    """The path of the Python that runs this process.

    In a virtual environment, it is the path of the Python that created the environment.
    """
    version = f"{sys.version_info.major}.{sys.version_info.minor}"
    python = Path(sys.base_prefix, "bin", f"python{version}")
    return (python if python.exists() else Path(sys.executable)).resolve()


def libraries(programs: Iterable[Path]) -> list[Path]:
    """The paths of all shared libraries that the programs need.

    ldd may run the program that it inspects, so pass only programs of this host.

    Raises:
        EnvironmentFailure: this host lacks a library.
    """
    # One call for all programs. Its exit status is ignored, because it is an error if one is
    # static.
    command = ["ldd", *sorted(map(str, programs))]
    return parse_ldd(subprocess.run(command, capture_output=True, text=True, check=False).stdout)


def parse_ldd(output: str) -> list[Path]:
    """The paths in ldd's output, sorted and without duplicates.

    Raises:
        EnvironmentFailure: a library is not found.
    """
    missing = re.search(r"(\S+) => not found", output)
    if missing:
        raise EnvironmentFailure(f"this host lacks {missing[1]}, which Python or a tool needs")
    return sorted({Path(normpath(path)) for path in re.findall(r"(/\S+) \(0x", output)})
