"""Tests the client that the README shows. tests/cli/test_manual.py runs its command."""

from __future__ import annotations

import runpy
from http.server import ThreadingHTTPServer
from threading import Thread
from types import SimpleNamespace

from harness.runs.plan import plugins
from tests.programs.example_store import STORE
from tests.support.doc_pages import blocks

CLIENT = STORE / "minimal.py"


def test_the_readme_shows_the_whole_client():
    _docstring, _, code = CLIENT.read_text().partition("\n\n")
    assert code in blocks("README.md")


def test_the_client_reads_what_it_wrote_to_the_example_store():
    store = runpy.run_path(str(STORE / "store.py"))
    store["Handler"].store = store["Store"]("n1", ["n1"])
    with ThreadingHTTPServer(("127.0.0.1", 0), store["Handler"]) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            node = SimpleNamespace(address=lambda _: f"127.0.0.1:{server.server_port}")
            client = plugins.client(str(CLIENT))(node)
            client.write("k1", 3)
            assert (client.read("k1"), client.read("k2")) == (3, None)
        finally:
            server.shutdown()
