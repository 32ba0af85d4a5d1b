"""The program of a node with an embedded library (:mod:`harness.target.adapters.embedded`)."""

from __future__ import annotations

import faulthandler
import json
import os
import signal
import socket
from functools import partial
from importlib import import_module
from operator import attrgetter

from harness.agent.servers.forks import serve_forks
from harness.core.clients.user_code import add_user_class, import_file
from harness.target.adapters.custom.shared_program import SharedProgram
from harness.target.adapters.embedded.host import EmbeddedNode, crash, exit_like, serve
from harness.target.adapters.embedded.wire import VARIABLE, Library


class _Program(SharedProgram):
    argv: tuple[str, ...]

    def __init__(self, _node: EmbeddedNode) -> None:
        # A clean stop closes its input. Without a socket, it would count as a start script.
        ignore = partial(signal.signal, signal.SIGTERM, signal.SIG_IGN)
        with socket.socket() as held:
            passed = [held.fileno()]
            super().__init__(self.argv, exit_like, stderr=None, pass_fds=passed, preexec_fn=ignore)


def main(node: str, data: str) -> None:
    """Imports the library, and serves it on the folder ``data``."""
    faulthandler.enable()
    library = Library(*json.loads(os.environ[VARIABLE]))
    try:
        kind = serve_forks(partial(_load, library, data))
        serve(kind, EmbeddedNode(node, data, library.isolation), library)
    except BaseException:
        crash()


def _load(library: Library, data: str) -> object:
    """Returns what the node serves: a program's class, a SQL opener, or the user's class."""
    sql = library.load_sql()  # Otherwise each fork would import it.
    if library.argv:
        return type("Program", (_Program,), {"argv": library.argv})
    if sql and library.url:
        return sql.opener(library.url, data)
    module, file, name = library.source
    kind = attrgetter(name)(import_module(module) if "." in module else import_file(file, "class"))
    add_user_class(kind)
    return kind
