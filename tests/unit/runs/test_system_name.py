"""Tests the names that reports give to a user's system."""

from __future__ import annotations

import pytest

from harness.core.plan import RunSpec
from harness.runs.plan.system_name import system_name


@pytest.mark.parametrize(
    ("server", "name"),
    [
        ("sh start.sh {address}", "shop"),
        ("python3 server.py", "shop"),
        ("./start.sh", "shop"),
        ("python3.11 store.py", "store"),
        ("python3 -m ledger.server", "ledger"),
        ("consul agent -config-file config.json", "consul"),
        ("sh -c 'exec something'", "orders"),
    ],
)
def test_the_name_tells_the_system_from_others(tmp_path, monkeypatch, server, name):
    folder = tmp_path / "shop" / "tests"
    folder.mkdir(parents=True)
    for file in ("start.sh", "server.py", "store.py", "config.json"):
        (folder / file).touch()
    monkeypatch.chdir(folder)
    assert system_name(RunSpec(server=server, client="orders.py")) == name
