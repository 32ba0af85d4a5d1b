"""The files of the example store, and the command that starts a node."""

from __future__ import annotations

from tests.cli.commands import ROOT

STORE = ROOT / "examples" / "store"
SERVER = f"python3 {STORE}/store.py --me {{address}}:8000 --nodes {{nodes:8000}}"
