"""Tests the names that reports give to a user's system."""

from __future__ import annotations

import pytest

from harness.core.plan import RunSpec
from harness.runs.plan.system_name import stable_name, system_name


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


@pytest.mark.parametrize("has_git", [False, True])
@pytest.mark.parametrize(("folder", "name"), [(".", "orders"), ("tests", "orders"), ("db", "db")])
def test_ids_do_not_depend_on_the_checkout(tmp_path, monkeypatch, has_git, folder, name):
    for checkout in (tmp_path / "shop", tmp_path / "build-17", tmp_path / "app"):
        (checkout / folder).mkdir(parents=True)
        (checkout / folder / "server.py").touch()
        (checkout / (".git" if has_git else "other")).mkdir()
        monkeypatch.chdir(tmp_path if has_git else checkout)
        for spec in (
            RunSpec(server=f"python3 {checkout / folder}/server.py", client="orders.py"),
            RunSpec(compose=f"{checkout / folder}/compose.yml", client="orders.py"),
        ):
            assert (stable_name(spec) or system_name(spec)) == name


def test_the_folder_of_an_interpreter_stays_only_in_ids(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for file in (tmp_path / ".venv/bin/python", tmp_path / "shop/server.py"):
        file.parent.mkdir(parents=True)
        file.touch(0o755)
    spec = RunSpec(server="env A=1 .venv/bin/python shop/server.py", client="orders.py")
    assert (system_name(spec), stable_name(spec)) == ("shop", ".venv")
