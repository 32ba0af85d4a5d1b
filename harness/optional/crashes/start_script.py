"""A shell script that starts a server on the files of a finding, without a cluster."""

from __future__ import annotations

import shlex
from dataclasses import replace

from harness.core.cluster import Place
from harness.core.protocols import Target
from harness.core.results.crash_findings import DATA_FILE

_HOME = "/QUORUM-HOME"


def start_script(target: Target, place: Place) -> str:
    """The server gets a copy of the files, because its recovery changes them."""
    alone = replace(place, addresses={place.node: "127.0.0.1"}, home=_HOME, shared=_HOME)
    server = target.server(alone)
    words = ("env", *(f"{name}={value}" for name, value in server.env.items()), *server.argv)
    return f"""\
#!/bin/sh
# Starts the server at 127.0.0.1, on a copy of the files that the crash has left.
set -e
home=$(mktemp -d)
chmod 755 "$home"
mkdir "$home/data"
tar --xattrs --numeric-owner -xpzf "$(dirname "$0")/{DATA_FILE}" -C "$home/data"
echo "The data is in $home/data."
cd "$home"
exec {" ".join(map(_quoted, words))}
"""


def _quoted(word: str) -> str:
    """A word for the shell, in which the variable ``home`` stands for the node's home."""
    parts = [shlex.quote(part) if part else "" for part in word.split(_HOME)]
    return '"$home"'.join(parts) or "''"
