"""Tests how stuck threads and event loops are noticed and stopped."""

import asyncio
import queue
import socket
import subprocess
import sys
import threading
from contextlib import suppress

import pytest

from harness.core.clients import client_watch
from harness.core.clients.client_watch import ClientWatch, Stuck
from harness.core.clients.user_code import import_file
from harness.core.util.live_threads import Interrupted, stack_of, waits_for_input
from harness.runs.plan.options import spec_from
from harness.runs.plan.reimport import forget_imports
from harness.target.adapters.custom.client_variables import after_set_up, assign, variables_in

pytestmark = pytest.mark.linux

LIMIT_S = 60
"""Only a test that fails waits this long."""


@pytest.fixture
def watch(monkeypatch):
    monkeypatch.setattr(client_watch, "TICK_S", 0.02)
    monkeypatch.setattr(client_watch, "SPIN_S", 0.05)
    monkeypatch.setattr(client_watch, "BUSY_S", 0.0001)
    watch = ClientWatch(timeout_s=0)
    watch.reports = queue.SimpleQueue()
    watch.report = watch.reports.put
    return watch


def overdue(watch, work, is_stuck=lambda _thread: True):
    """Starts a thread, for which no caller waits once it has begun ``work`` and is stuck."""
    began = threading.Event()

    def call():
        with suppress(Interrupted):
            work(began.set)

    thread = threading.Thread(target=call, daemon=True)
    thread.start()
    began.wait()
    while not is_stuck(thread):
        thread.join(0.01)
    watch.add_overdue(thread, lambda: False)
    return thread


def spin(begin=lambda: None):
    begin()
    while True:
        pass


def test_a_thread_that_spins_is_interrupted(watch):
    with watch.watching():
        thread = overdue(watch, spin)
        thread.join(LIMIT_S)
        assert not thread.is_alive()
    while (blockage := watch.reports.get_nowait()).how is not Stuck.SPINS:
        pass
    assert blockage.stack[-1].function == "spin"


def test_an_interruption_inside_a_finalizer_prints_no_traceback():
    program = """
import threading
from harness.core.util.live_threads import interrupt

class Connection:
    def __del__(self):
        interrupt(threading.current_thread())
        while True: pass

class Broken:
    def __del__(self):
        raise ValueError("of the driver")

Connection()
Broken()
"""
    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=True
    )
    assert "Interrupted" not in done.stderr
    assert "ValueError: of the driver" in done.stderr


def test_a_thread_that_catches_every_exception_is_put_to_sleep(watch, monkeypatch):
    parked = threading.Event()
    interrupt = client_watch.interrupt

    def noting(thread, *, for_good):
        interrupt(thread, for_good=for_good)
        if for_good:
            parked.set()

    def stubborn(begin):
        while True:
            with suppress(BaseException):
                spin(begin)

    monkeypatch.setattr(client_watch, "interrupt", noting)
    with watch.watching():
        thread = overdue(watch, stubborn)
        assert parked.wait(LIMIT_S)
    while stack_of(thread)[-1].function != "wait":
        thread.join(0.01)
    assert thread.is_alive()


def test_a_wait_for_a_lock_differs_from_a_wait_for_an_answer(watch):
    lock = threading.Lock()
    ours, theirs = socket.socketpair()

    def has_begun(thread):
        return stack_of(thread)[-1].function == "wait_for_lock"

    def wait_for_lock(begin):
        begin()
        with lock:
            pass

    def wait_for_answer(begin):
        begin()
        ours.recv(1)

    with ours, watch.watching():
        with lock, theirs:
            threads = [
                overdue(watch, wait_for_lock, has_begun),
                overdue(watch, wait_for_answer, waits_for_input),
            ]
            reported = [watch.reports.get(timeout=LIMIT_S) for _ in threads]
        for thread in threads:
            thread.join()
    kinds = {blockage.stack[-1].function: blockage.how for blockage in reported}
    assert kinds == {"wait_for_lock": Stuck.WAITS, "wait_for_answer": Stuck.READS}


def test_an_event_loop_works_again_after_its_spinning_task_was_interrupted(watch):
    async def read_loop():
        spin()

    with watch.watching():
        loop = watch.watched_loop(None)
        asyncio.run_coroutine_threadsafe(read_loop(), loop)
        assert asyncio.run_coroutine_threadsafe(asyncio.sleep(0, 7), loop).result(LIMIT_S) == 7
    blockage = watch.reports.get_nowait()
    assert blockage.how is Stuck.LOOP
    assert [frame.function for frame in blockage.stack] == ["read_loop", "spin"]


def test_a_spinning_thread_of_a_driver_does_not_outlive_its_run(watch, monkeypatch):
    monkeypatch.setattr(client_watch, "TICK_S", 0.25)  # The thread must get a core in each tick.

    def read_loop():
        with suppress(Interrupted):
            spin()

    driver = threading.Thread(target=read_loop, daemon=False)
    with watch.watching():
        client = threading.Thread(target=driver.start)
        watch.add_thread(client)
        client.start()
        client.join()
        overdue(watch, lambda begin: (begin(), driver.join()))
        watch.reports.get(timeout=LIMIT_S)
    driver.join(LIMIT_S)
    assert not driver.is_alive()


@pytest.mark.parametrize(
    ("was_stuck", "own", "other", "is_interrupted"),
    [
        (False, 1.0, 0.0, False),
        (True, 0.1, 0.0, False),
        (True, 0.1, 0.9, False),
        (True, 1.0, 0.0, True),
        (True, 0.5, 0.5, True),
    ],
)
def test_a_thread_is_stopped_only_after_a_blockage_and_if_it_never_sleeps(
    watch, monkeypatch, was_stuck, own, other, is_interrupted
):
    worker = threading.current_thread()
    shares = {worker: own, threading.Thread(): other}
    monkeypatch.setattr(client_watch, "_owners", {worker: watch})
    monkeypatch.setattr(client_watch, "_awake_shares", shares.copy)
    monkeypatch.setattr(client_watch, "interrupt", lambda thread, **_: shares.pop(thread))
    watch._was_stuck = was_stuck
    watch._stop_busy_threads()
    assert (worker not in shares) == is_interrupted


def test_the_last_watch_restores_the_start_of_threads():
    start = threading.Thread.start
    with ClientWatch(1).watching():
        with ClientWatch(1).watching():
            pass
        assert threading.Thread.start is not start
    assert threading.Thread.start is start


def test_a_blocked_pool_of_a_driver_lets_python_exit():
    program = """if True:
        import threading
        from concurrent.futures import ThreadPoolExecutor
        from harness.core.clients.client_watch import ClientWatch

        client = threading.Thread(target=ThreadPoolExecutor().submit, args=[threading.Event().wait])
        with (watch := ClientWatch(1)).watching():
            watch.add_thread(client)
            client.start()
            client.join()
    """
    subprocess.run([sys.executable, "-c", program], check=True, timeout=LIMIT_S)


@pytest.fixture
def files(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", [*sys.path])
    before = {*sys.modules}
    yield tmp_path
    for name in sys.modules.keys() - before:
        del sys.modules[name]


def test_a_later_run_does_not_inherit_the_lock_of_a_stuck_driver(files):
    for name in ("stuck_driver", "shared_driver"):
        (files / f"{name}.py").write_text("import threading\nlock = threading.Lock()")
    (files / "client.py").write_text("import stuck_driver, shared_driver")
    (files / "other_program.py").write_text("import shared_driver")
    first = import_file(str(files / "client.py"), "client")
    __import__("other_program")
    first.stuck_driver.lock.acquire()
    forget_imports(["threading"])
    second = import_file(str(files / "client.py"), "client")
    assert not second.stuck_driver.lock.locked()
    assert second.shared_driver is first.shared_driver
    assert sys.modules["threading"] is threading


def test_the_caller_and_a_given_class_keep_their_modules(files):
    (files / "given_client.py").write_text("class Client: ...")
    (files / "caller.py").write_text("def call(function, argument): function(argument)")
    sys.path.append(str(files))
    spec_from({"client": __import__("given_client").Client})
    __import__("caller").call(forget_imports, ["caller", "given_client"])
    assert {"caller", "given_client"} <= sys.modules.keys()


def test_a_copy_gets_the_names_of_a_client_but_not_its_state(files):
    source = """if True:
        import random
        OFFSET = random.getrandbits(64)
        class Client:
            table, shard, is_connected, users = "", None, False, 0
    """
    (files / "named.py").write_text(source)
    first = import_file(str(files / "named.py"), "client")
    imported = variables_in(first.Client)
    for name, value in {"table": "t7", "shard": 3, "is_connected": True, "users": 5}.items():
        setattr(first.Client, name, value)
    variables = after_set_up(imported, variables_in(first.Client))
    copy = import_file(str(files / "named.py"), "client")
    assign(copy.Client, variables)
    assert (copy.OFFSET, copy.Client.table, copy.Client.shard) == (first.OFFSET, "t7", 3)
    assert (copy.Client.is_connected, copy.Client.users) == (False, 0)
