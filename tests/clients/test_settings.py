"""Tests that the harness asks clients and targets for their settings, whatever they answer."""

from __future__ import annotations

import asyncio
import json
import sqlite3
import sys
import threading
from pathlib import Path
from typing import Any

import pytest

import harness
from harness.core.cluster import Provision
from harness.core.plan import RunSpec
from harness.core.protocols import Containers, TargetOptions
from harness.core.results.settings import Settings
from harness.engine.settings import ask_settings
from harness.optional.sql.adapter.target import SqlTarget
from harness.runs.execute import run_quietly
from harness.runs.plan.prepare import prepare
from harness.runtime.unmanaged import Unmanaged
from harness.store import load_run
from harness.target.adapters.systems.pysyncobj import PySyncObj
from tests.sql.fake_database import Server, database

ASKED = {"write concern": "w=1"}


class Store:
    def __init__(self, node):
        self.name = node.name

    def read(self, key):
        return None


class AsyncStore(Store):
    async def read(self, key):
        return None


def ask(target: Any) -> Settings:
    async def run() -> Settings:
        async with Unmanaged().provision(Provision("test", ("n1", "n2"), Path())) as cluster:
            return await ask_settings(target, cluster)

    return asyncio.run(run())


def of_client(client: Any) -> Settings:
    return ask(harness.Target(TargetOptions(client=client)))


def as_coroutine(method):
    async def settings(self):
        return method(self)

    return settings


def of_each_kind(method):
    """The results for ``method``, also as a coroutine, in both kinds of client and a target."""
    for settings in (method, as_coroutine(method)):
        for base in (Store, AsyncStore):
            yield of_client(type("Shop", (base,), {"settings": settings}))
        yield ask(type("Shop", (), {"settings": settings})())


@pytest.fixture
def never(monkeypatch):
    """An event that is not set during the test. The harness hardly waits."""
    monkeypatch.setattr("harness.engine.settings.LIMIT_S", 0.02)
    monkeypatch.setattr("harness.engine.settings.CLEAN_UP_S", 0.02)
    event = threading.Event()
    yield event
    event.set()


def test_clients_and_targets_can_answer():
    assert [*of_each_kind(lambda _: ASKED)] == [Settings(ASKED)] * 6


@pytest.mark.parametrize("error", [KeyError("w"), SystemExit(3), asyncio.CancelledError()])
def test_an_exception_is_only_recorded(error):
    def settings(_self):
        raise error

    for found in of_each_kind(settings):
        assert type(error).__name__ in found.error and not found.values


# On a busy machine, the limit can pass before the coroutine starts.
@pytest.mark.filterwarnings("ignore:coroutine .*waits. was never awaited")
def test_a_method_that_hangs_is_left_behind(never):
    async def waits(_self):
        await asyncio.Event().wait()

    for settings in (lambda _: never.wait(), waits):
        clients = (type("Shop", (it,), {"settings": settings}) for it in (Store, AsyncStore))
        target = type("Shop", (), {"settings": settings})()
        assert all(it.error for it in (*map(of_client, clients), ask(target)))


def test_the_client_is_asked_once_and_closed():
    calls = []

    class Shop(Store):
        def settings(self):
            calls.append(self.name)
            return ASKED

        def close(self):
            calls.append("close")

    of_client(Shop)
    assert calls == ["n1", "close"]


def test_a_target_and_its_client_both_count():
    class Shop(harness.Target):
        caller = type("Client", (Store,), {"settings": lambda _: ASKED})

        def settings(self):
            return {"replicas": 3}

    assert ask(Shop(TargetOptions())).values == {"replicas": "3", **ASKED}


@pytest.mark.parametrize("members", [{}, {"settings": {"password": "x"}}])
def test_without_the_method_there_is_advice(members):
    found = of_client(type("Shop", (Store,), members))
    assert "client" in found.advice and not (found.values or found.error)


@pytest.mark.parametrize(
    ("line", "values"),
    [
        ('{"ok": {"w": 1, "j": true}}', [("w", "1"), ("j", "true")]),
        ('{"ok": null}', []),
        ('{"fail": "there is no settings"}', []),
        ("Traceback", []),
    ],
)
def test_a_program_need_not_know_the_request(line, values, tmp_path):
    program = tmp_path / "client.sh"
    program.write_text(f"read line; echo \"$line\" >{tmp_path}/got; echo '{line}'")
    found = of_client(f"sh {program}")
    assert json.loads((tmp_path / "got").read_text())["f"] == "settings"
    assert ([*found.values.items()], bool(found.advice), found.error) == (values, not values, "")


def test_options_of_servers_are_not_stated_for_the_servers_of_the_user():
    choices = {name: values[0] for name, values in PySyncObj.choices.items()}
    own, external = (PySyncObj(TargetOptions(choices=choices)) for _ in range(2))
    external.containers = Containers("compose.yml")  # type: ignore[attr-defined]
    assert set(ask(own).values) - set(ask(external).values) == {"journal", "server"}


def test_a_sql_database_is_asked_for_its_version_and_durability(tmp_path):
    options = TargetOptions(sql=f"sqlite:///{tmp_path}/db", workload="register", model="register")
    found = ask(SqlTarget(options)).values
    assert found["server"] == f"SQLite {sqlite3.sqlite_version}"
    assert (found["isolation"], found["journal_mode"]) == ("serializable", "wal")


def test_the_settings_of_a_sql_database_are_those_of_its_primary():
    answers = {"SHOW synchronous_commit": [["off"]], "SHOW fsync": Exception("unknown")}
    primary = Server("PostgreSQL 18.0 on x86_64", answers=answers)

    async def run():
        async with database(Server(read_only=True), primary, isolation="read-committed") as made:
            return await ask_settings(*made)

    found = asyncio.run(run()).values
    assert (found["isolation"], found["server"]) == ("read-committed", "PostgreSQL 18.0")
    assert found["synchronous_commit"] == "off" and "fsync" not in found


def test_a_simulated_run_is_the_same_with_any_settings(tmp_path, monkeypatch, never):
    def run(**members):
        prepared = prepare(RunSpec(runtime="sim", nemeses=(), nodes=3, time_limit_s=0.5, seed=1))
        prepared.target.__class__ = type("Other", (type(prepared.target),), members)
        return run_quietly(prepared, tmp_path)

    hangs, without = run(settings=lambda _: never.wait()), run(settings=None)
    monkeypatch.undo()
    exits, usual = run(settings=lambda _: sys.exit(1)), run()
    assert len({(it.digest, it.ending.word) for it in (hangs, without, exits, usual)}) == 1
    assert hangs.settings.error and exits.settings.error and without.settings.advice
    assert usual.settings.values["reads"] == "linearizable"
    assert load_run(usual.folder).settings == usual.settings
    # A run of an earlier version
    meta = json.loads((usual.folder / "meta.json").read_text())
    del meta["settings"]
    (usual.folder / "meta.json").write_text(json.dumps(meta))
    assert load_run(usual.folder).settings is None
