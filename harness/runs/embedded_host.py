"""The program of a node with an embedded library (:mod:`harness.target.adapters.embedded`)."""

from __future__ import annotations

import faulthandler
import json
import os
from dataclasses import replace
from importlib import import_module
from operator import attrgetter

from harness.agent.servers.forks import serve_forks
from harness.core.user_code import add_user_class, import_file
from harness.target.adapters.embedded.host import EmbeddedNode, crash, serve
from harness.target.adapters.embedded.sql import UrlDatabase
from harness.target.adapters.embedded.wire import VARIABLE, Library
from harness.target.adapters.sql.url import Url


def main(node: str, data: str) -> None:
    """Imports the library, and serves it on the folder ``data``."""
    faulthandler.enable()
    library = Library(*json.loads(os.environ[VARIABLE]))
    try:
        kind = _load(library, data)
        serve_forks()
        serve(kind, EmbeddedNode(node, data, library.isolation), library)
    except BaseException:
        crash()


def _load(library: Library, data: str) -> object:
    if library.url:
        url = Url.parse(library.url)
        url = replace(url, database=url.database.replace("{data}", data))
        import_module(url.dialect.driver)
        return lambda _node: UrlDatabase(url)
    module, file, name = library.source
    kind = attrgetter(name)(import_module(module) if "." in module else import_file(file, "class"))
    add_user_class(kind)
    return kind
