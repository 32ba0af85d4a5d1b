"""Says how a node differs from the user's shell, if that can explain a failed start."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from pathlib import Path

from harness.agent.disk.temporary import HOMES, LONGEST_HOME
from harness.core.cluster.set_up_signs import SetUpSigns
from harness.core.run import RunRecord
from harness.store.layout import NODES

_LAST_CHARACTERS = 4000
_MISSING = re.compile(
    r"(?i)(no |not (find|load|locate|resolve) |n't (find|load|locate) ).{0,20}"
    r"\b(module|package|gem|toolchain|version|dependenc)|LoadError|not installed|@INC"
)
"""How interpreters and their launchers report that something is not installed."""
_LONG_SOCKET = re.compile(r"(?i)(unix|sock).*(too long|invalid argument)|sun_(len|path)")
_OWN_HOME = "Each node has its own HOME"
_PASS_HOME = 'pass --server "env HOME=$HOME …"'


def start_advice(record: RunRecord, nodes: Iterable[str]) -> str:
    """A sentence for a run whose cluster never served because of these nodes. It may be empty."""
    if not (record.plan and record.plan.spec.server) or record.plan.spec.is_remote:
        return ""
    homes = record.folder.resolve() / NODES
    for node in nodes:
        log, home = record.logs.get(node, "")[-_LAST_CHARACTERS:], homes / node
        if _LONG_SOCKET.search(log) and len(bytes(home)) > LONGEST_HOME:
            return (
                "The path of a Unix socket can have 107 bytes. Put the socket into $TMPDIR, or "
                "pass a shorter --out."
            )
        if path := _in_users_home(log, (home, HOMES / node, Path("/node"))):
            return f"{_OWN_HOME}, which lacks your ~/{path}. Use its full path, or {_PASS_HOME}."
        if _MISSING.search(log):
            return f"{_OWN_HOME}. If the server needs what is installed in yours, {_PASS_HOME}."
    signs = SetUpSigns.read(homes)
    if signs.groups and signs.all_listen:
        return f"Also, {signs.silence}. If they should have, check their lists of members."
    return ""


def _in_users_home(log: str, homes: Iterable[Path]) -> str:
    """A path that the log names in the node's home, and that exists in the user's."""
    starts = "|".join(re.escape(str(home)) for home in (*homes, "~", "$HOME"))
    paths: list[str] = re.findall(rf"(?<![\w/])(?:{starts})/(?!data\b)(\.?\w[\w./@+-]*\w)", log)
    users_home = os.environ.get("HOME")
    for path in paths:
        # Path.exists raises an error for a name that is too long.
        if users_home and os.path.exists(f"{users_home}/{path}"):  # noqa: PTH110
            return path
    return ""
