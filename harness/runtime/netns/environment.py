"""The environment variables that a user's server inherits from the harness.

It inherits all except those for the home folder, temporary files, the locale and proxies.
``HOSTNAME`` is the name of the node.
"""

import os
import re

_OF_THE_HOST = re.compile(
    r"HOME|(OLD)?PWD|TMPDIR|TE?MP|XDG_\w+_HOME|XDG_RUNTIME_DIR"  # Nodes must not share folders.
    r"|LANG|LANGUAGE|LC_\w+"  # The harness reads the logs.
    r"|(?i:(https?|all|grpc)_proxy)"  # Nodes cannot reach a proxy.
    r"|NOTIFY_SOCKET|JOURNAL_STREAM|LISTEN_(PID|FDS)"  # systemd has set these for the harness.
)


def inherited(node: str) -> dict[str, str]:
    """The harness's variables, except those that would be wrong on another machine."""
    kept = {name: value for name, value in os.environ.items() if not _OF_THE_HOST.fullmatch(name)}
    return kept | {"HOSTNAME": node}
