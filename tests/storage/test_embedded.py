"""Tests libraries that run inside a node: classes, programs and SQL."""

from __future__ import annotations

import asyncio
import sys
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import wraps

import pytest

import harness
from harness.analysis.signals import fatal_signal
from harness.core.cluster import Provision
from harness.core.errors import NodeFailure, UsageError
from harness.core.operations import CRITICAL, Call, Outcome
from harness.engine.set_up import releasing, start
from harness.runs.plan.options import spec_from
from harness.runs.plan.prepare import prepare
from tests.cli.commands import ROOT, need

pytestmark = pytest.mark.netns

LIBRARY = """
import os, threading, harness
IMPORTER, BOTH = os.getpid(), threading.Barrier(2)
class Panic(BaseException): ...
class Library:
    def __init__(self, node):
        self.data = node.data
        print("opened")
    def read(self, key):
        return {"pid": os.getpid(), "importer": IMPORTER, "parent": os.getppid()}.get(key)
    def write(self, key, value):
        if key == "meet": BOTH.wait()
        if key == "refuse": raise harness.Failed("no")
        if key == "raise": raise ConnectionRefusedError()
        if key == "typo": self.dtaa
        if key == "abort": os.abort()
        if key == "panic": raise Panic("broken")
    def set_up_cluster(self): print("set up")
    def close(self): print("closed")
"""
PROGRAM = """
import json, os, sys
held = []
for request in map(json.loads, sys.stdin):
    if request["key"] == "abort": os.abort()
    held.append({"ok": request["key"] if request["key"] in "ab" else None})
    if "ids" in sys.argv:
        held[-1]["id"] = request["id"]
        if request["key"] in "ab" and len(held) < 2: continue
    while held: print(json.dumps(held.pop()), flush=True)
print("closed", file=sys.stderr)
"""


def in_loop(test):
    return wraps(test)(lambda **fixtures: asyncio.run(test(**fixtures)))


class Running:
    def __init__(self, run, cluster):
        self.run, self.cluster, self.processes = run, cluster, cluster.processes

    async def call(self, *call):
        client = self.run.client(self.cluster, "n1", 0)
        try:
            return await client.invoke(Call(*call), 60)
        finally:
            await client.close()

    async def read(self, key):
        return (await self.call("read", key)).value

    async def restart(self):
        await self.processes.kill("n1")
        await self.processes.start("n1")
        await self.run.target.await_ready(self.cluster, 60)

    async def exit_code(self):
        while (code := (await self.processes.state("n1")).exit_code) is None:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
        return code

    def log(self):
        return (self.cluster.home("n1") / "log.txt").read_text()


@pytest.fixture
def running(tmp_path, monkeypatch):
    need("netns")
    monkeypatch.chdir(tmp_path)

    @asynccontextmanager
    async def started(source="", **options):
        (tmp_path / "library.py").write_text(source)
        if not options.keys() & {"sql", "client"}:
            options.setdefault("embedded", "library.py")
        run = prepare(replace(spec_from({"nemesis": "none", **options}), plain_keys=True))
        request = Provision("test", ("n1",), tmp_path / "nodes", "auto", run.target)
        async with run.runtime.provision(request) as cluster, releasing(cluster, run.target):
            await start(cluster, run.target, 60)
            async with asyncio.timeout(120):
                yield Running(run, cluster)

    return started


@pytest.mark.parametrize("shared", [False, True])
@in_loop
async def test_calls_overlap_and_keep_their_outcomes(running, shared):
    async with running(f"{LIBRARY}    shared = {shared}") as node:
        keys = "meet", "meet", "refuse", "raise"
        ends = await asyncio.gather(*(node.call("write", key, 1) for key in keys))
        assert [end.outcome for end in ends] == [Outcome.OK, Outcome.OK, Outcome.FAIL, Outcome.INFO]
        with pytest.raises(UsageError, match=r"dtaa.*library\.py, line 15"):
            await node.call("write", "typo", 1)
        assert await node.processes.stop("n1", 60)
        assert node.log().count("opened") == node.log().count("closed")
        assert (node.log().count("opened") == 1) == shared


@pytest.mark.parametrize("has_thread", [False, True])
@in_loop
async def test_forks_share_only_safe_imports_and_report_crashes(running, has_thread):
    thread = "if os.getenv('HARNESS_NODE'): threading.Thread(target=BOTH.wait).start()"
    async with running(LIBRARY + (thread if has_thread else "")) as node:
        agent = await node.read("parent")
        while await node.read("parent") == agent:
            await node.restart()
        assert await node.read("importer") == await node.read("pid" if has_thread else "parent")
        assert (await node.call("write", "abort", 1)).outcome is Outcome.INFO
        assert fatal_signal(await node.exit_code(), []) == "SIGABRT"
        assert node.log().count("set up") == 1
        node.run.target.forget_set_up()
        await node.restart()
        assert node.log().count("set up") == 2
        await node.call("write", "panic", 1)
        assert await node.exit_code() == 1
        assert node.log().endswith("Panic: broken\n")


@in_loop
async def test_a_crash_of_one_process_ends_all(running):
    async with running(LIBRARY.replace("def read", "async def read"), client_processes=3) as node:
        assert len({await node.read("pid") for _ in range(6)}) == 3
        assert await node.processes.stop("n1", 60)
        assert await node.exit_code() == 0
        await node.restart()
        await node.call("write", "abort", 1)
        assert fatal_signal(await node.exit_code(), []) == "SIGABRT"


@pytest.mark.parametrize(("code", "error"), [("wrong", UsageError), ("open('wrong')", NodeFailure)])
@in_loop
async def test_an_error_at_the_start(running, code, error):
    with pytest.raises(error, match="wrong"):
        async with running(LIBRARY.replace("node.data", code)):
            pass


@pytest.mark.parametrize("mode", ["ids", "lines"])
@in_loop
async def test_an_embedded_program(running, mode):
    async with running(PROGRAM, embedded=f"{sys.executable} library.py {{data}} {mode}") as node:
        assert [*await asyncio.gather(*map(node.read, "ab"))] == ["a", "b"]
        assert (await node.call("write", "abort", 1)).outcome is Outcome.INFO
        assert fatal_signal(await node.exit_code(), []) == "SIGABRT"
        await node.restart()
        assert await node.processes.stop("n1", 60)
        assert node.log() == "closed\n"


@in_loop
async def test_clients_of_a_server_share_a_program(running):
    client, options = f"{sys.executable} library.py", {"server": "sleep 600", "nodes": 1}
    async with running(PROGRAM, client=f"{client} ids", client_processes=1, **options) as node:
        assert (await node.call("write", "abort", 1)).outcome is Outcome.INFO
        assert [*await asyncio.gather(*map(node.read, "ab"))] == ["a", "b"]
    with pytest.raises(UsageError, match='"id"'):
        async with running(PROGRAM, client=client, client_processes=1, **options):
            pass


@in_loop
async def test_tables_return_only_on_request(running):
    url = "sqlite:///{data}/test.db?journal_mode=truncate&synchronous=off"
    append, read = (("append", 1, 7),), (("r", 1, None),)
    async with running(sql=url) as node:
        target = node.run.target
        settings = (await target.client_settings(node.cluster)).values
        assert (settings["journal_mode"], settings["synchronous"]) == ("truncate", "0")
        (node.cluster.home("n1") / "data/test.db").unlink()
        await node.restart()
        assert (await node.call("txn", None, append)).error.startswith(CRITICAL)
        for steps in (append, read):
            target.forget_set_up()
            await node.restart()
            done = await node.call("txn", None, steps)
        assert done.value == (("r", 1, (7,)),)
        await node.processes.kill("n1")
        (node.cluster.home("n1") / "data/test.db").unlink()
    async with running(sql=url) as node:
        assert node.run.target.learned[0] == target.learned[0]


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"embedded": "store {data}", "nodes": 3}, "--nodes"),
        ({"embedded": "store {data}", "client": "other"}, "--client"),
        ({"embedded": "store"}, "{data}"),
        ({"sql": "sqlite:///{data}/db", "runtime": "docker"}, "--runtime"),
        ({"sql": "sqlite:///{data}/db?synchronous=ful"}, "full"),
    ],
)
def test_wrong_options(options, words):
    with pytest.raises(UsageError, match=words):
        prepare(spec_from(options))


@pytest.mark.soak
@pytest.mark.parametrize(("level", "valid"), [("FULL", True), ("OFF", False)])
def test_the_example_needs_its_syncs(tmp_path, level, valid):
    need("netns")
    file = tmp_path / "store.py"
    file.write_text((ROOT / "examples/embedded/store.py").read_text().replace("FULL", level))
    result = harness.run(embedded=file, nemesis="power", time_limit=20, seed=1, out=tmp_path)
    assert result.valid == valid
