"""The environment variables that a server inherits from the harness.

It inherits all except those for the home folder, temporary files, the locale and proxies.
``HOSTNAME`` is the name of the node.
"""

import functools
import os
import re

from harness.core.programs import programs_of
from harness.core.protocols import ExternalContainers
from harness.core.traits import TargetTraits

_OF_THE_HOST = re.compile(
    r"HOME|(OLD)?PWD|TMPDIR|TE?MP|XDG_\w+_HOME|XDG_RUNTIME_DIR"  # Nodes must not share folders.
    r"|LANG|LANGUAGE|LC_\w+"  # The harness reads the logs.
    r"|(?i:(https?|all|grpc)_proxy)"  # Nodes cannot reach a proxy.
    r"|NOTIFY_SOCKET|JOURNAL_STREAM|LISTEN_(PID|FDS)"  # systemd has set these for the harness.
)
_INSTALLED = {
    "PYTHONUSERBASE": ".local",
    "RUSTUP_HOME": ".rustup",
    "CARGO_HOME": ".cargo",
    "GOPATH": "go",
    "PYENV_ROOT": ".pyenv",
    "RBENV_ROOT": ".rbenv",
    "ASDF_DATA_DIR": ".asdf",
    "VOLTA_HOME": ".volta",
}
"""The variables with which tools find installed code, and their defaults below ``HOME``."""


def is_inherited(target: object) -> bool:
    """Whether the servers get the variables. The reference server and containers do not."""
    has_programs = bool(programs_of(target)) and not isinstance(target, ExternalContainers)
    return has_programs or TargetTraits.of(target).inherits_environment


def inherited(node: str) -> dict[str, str]:
    """The harness's variables, except those that would be wrong on another machine."""
    kept = {name: value for name, value in os.environ.items() if not _OF_THE_HOST.fullmatch(name)}
    return _installed_in(os.environ.get("HOME", "")) | kept | {"HOSTNAME": node}


@functools.cache
def _installed_in(home: str) -> dict[str, str]:
    folders = {name: f"{home}/{folder}" for name, folder in _INSTALLED.items() if home}
    return {name: folder for name, folder in folders.items() if os.access(folder, os.X_OK)}
