"""Client programs that start slowly, answer late, or break the protocol."""

import asyncio
import fcntl
import shlex
import sys
from types import SimpleNamespace

import pytest

from harness.core.clients.user_code import Mistake
from harness.core.fresh_names import UNCHANGED
from harness.core.operations import Call, Outcome
from harness.core.protocols import TargetOptions
from harness.engine.clients.worker import perform
from harness.engine.journal import Journal
from harness.runs.plan.fresh_keys import FreshKeys
from harness.target.adapters.custom import program_pool
from harness.target.adapters.custom.program_client import SETTINGS, ProgramClient
from harness.target.adapters.custom.program_pool import ProgramPool
from harness.target.adapters.custom.program_start import cannot_start

PROGRAM = """
import fcntl, json, os, socket, sys, time
def wait_for(name):
    while not os.path.exists(name):
        time.sleep(0.01)
exec(sys.argv[1])
for request in map(json.loads, sys.stdin):
    answer = {"ok": os.getpid()}
    if request["f"] != "settings":
        exec(request["key"])
    print(answer if isinstance(answer, str) else json.dumps(answer), flush=True)
"""
PID = Call("read", "")
UNKNOWN = "answer = {'unknown': 'why'}"


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Runs a test with a program behind a shell. It executes ``start``, and each request's key."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(program_pool, "MOST_BUSY", 1)
    (tmp_path / "client.py").write_text(PROGRAM)

    async def dial(*_):
        return None, SimpleNamespace(close=lambda: None)

    cluster = SimpleNamespace(
        home=tmp_path.joinpath, address=lambda *_: ("127.0.0.1", 1), dial=dial
    )

    async def with_client(test, start, limit_s):
        words = ["sh", "-c", '"$@"; exit', "sh", sys.executable, "-S", "client.py", start]
        command = shlex.join([*words, "{address:1}"])
        pool = ProgramPool(command, TargetOptions(operation_timeout_s=limit_s))
        try:
            return await test(ProgramClient(command, cluster, "n1", pool=pool), pool, cluster)
        finally:
            await pool.close()

    return lambda test, start="", limit_s=60: asyncio.run(with_client(test, start, limit_s))


def test_a_late_answer_is_dropped_and_its_process_is_reused(run, tmp_path):
    async def test(client, *_):
        first = await client.invoke(PID, 60)
        late = await client.invoke(Call("write", "wait_for('go'); answer = {'ok': -1}"), 0.01)
        assert late.outcome is Outcome.INFO
        await client.close()
        (tmp_path / "go").touch()
        assert await client.invoke(PID, 60) == first

    run(test)


def test_a_process_that_hangs_behind_a_shell_is_killed_and_replaced(run, tmp_path, monkeypatch):
    monkeypatch.setattr(program_pool, "LATE_S", 0)

    async def test(client, *_):
        await client.invoke(
            Call("read", "fcntl.flock(held := open('lock', 'w'), fcntl.LOCK_EX)"), 60
        )
        await client.invoke(Call("read", "wait_for('never')"), 0.01)
        return await client.invoke(PID, 60)

    assert run(test, limit_s=0).outcome is Outcome.OK
    with (tmp_path / "lock").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)


def test_a_call_begins_after_the_start(run, tmp_path):
    async def test(client, pool, _):
        pool.greeting, journal = SETTINGS, Journal()
        call = asyncio.create_task(perform(journal, FreshKeys(client, UNCHANGED), 0, "n1", PID, 60))
        await asyncio.sleep(0)
        started_ns = journal.now()
        (tmp_path / "go").touch()
        assert (await call).outcome is Outcome.OK
        assert journal.operations[0].start >= started_ns

    run(test, "wait_for('go')")


@pytest.mark.parametrize(
    ("calls", "is_reused"),
    [
        ([Call("write", UNKNOWN)], sys.platform == "linux"),
        ([Call("write", UNKNOWN)] * 3, False),
        ([Call("write", f"pair = socket.socketpair(); {UNKNOWN}")], False),
        ([Call("write", "pair = socket.socketpair(); answer = {'fail': 'no'}")], True),
        ([Call("acquire", "")], False),
    ],
)
def test_which_process_the_next_client_gets(run, calls, is_reused):
    async def test(client, *_):
        first = await client.invoke(PID, 60)
        for call in calls:
            await client.invoke(call, 60)
        await client.close()
        return first, await client.invoke(PID, 60)

    first, last = run(test)
    assert (last.outcome, last.value == first.value) == (Outcome.OK, is_reused)


@pytest.mark.parametrize("output", ["connecting...", "{}", "[7]", '{"ok": 1}\n{"ok": 2}'])
def test_a_wrong_line_is_quoted(run, output):
    with pytest.raises(Mistake) as raised:
        run(
            lambda client, *_: client.invoke(
                Call("read", f"os.write(1, {output.encode()!r} + b'\\n')"), 60
            )
        )
    assert f"“{output.splitlines()[-1]}”" in str(raised.value)


@pytest.mark.parametrize(
    ("start", "is_hopeless"),
    [
        ("import missing", True),
        ("socket.create_connection(tuple(sys.argv[2].split(':'))); sys.exit(1)", False),
    ],
)
def test_only_a_program_that_needs_its_server_is_waited_for(run, start, is_hopeless):
    assert (
        run(lambda _, pool, cluster: cannot_start(pool, cluster, "n1", PID), start) is is_hopeless
    )
