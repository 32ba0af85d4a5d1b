"""Tests with real processes. A pipe reaches its end when all processes that share it are gone."""

import asyncio
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from subprocess import PIPE

import pytest

from harness.core.util.children import Child

pytestmark = pytest.mark.timeout(60)

FAMILY = ["sh", "-c", "trap '' TERM IO HUP; sleep 100 & echo started; wait"]
OWNER = """
import fcntl, multiprocessing, os, sys
from harness.core.util.children import Child, die_with_parent
def start(): return Child(sys.argv[1:], stdout=None)
def stay(): os.write(1, b"ready\\n"); os.read(0, 1)
def work(): die_with_parent(); start(); stay()
"""
OWNERS = {
    "plain": "start(); stay()",
    "paused": "child = start(); os.read(0, 1); child.signal_group(19); stay()",
    "not Linux": "del fcntl.F_SETSIG; start(); stay()",
    "with a fork": "start(); stay() if os.fork() else (os.close(1), os.read(0, 1))",
    "in a worker": "multiprocessing.get_context('fork').Process(target=work).start()",
}


@pytest.mark.parametrize("case", OWNERS)
def test_grandchildren_die_with_a_killed_owner(case):
    argv = [sys.executable, "-c", OWNER + OWNERS[case], *FAMILY]
    with Child(argv, stdin=PIPE, stdout=PIPE, bufsize=0) as owner:
        assert owner.stdin and owner.stdout
        first = owner.stdout.readline()
        if case == "paused":
            owner.stdin.write(b".")
        assert {first, owner.stdout.readline()} == {b"started\n", b"ready\n"}, owner.last_lines(5)
        owner.kill()
        assert owner.stdout.read() == b""


@pytest.mark.parametrize("before", ["", "del fcntl.F_SETSIG; "])
def test_a_detached_child_outlives_its_owner(before):
    program = f"{OWNER}{before}Child(['cat'], stdin=None, stdout=None).detach()"
    with Child([sys.executable, "-c", program], stdin=PIPE, stdout=PIPE) as owner:
        assert owner.wait() == 0
        assert owner.communicate(b"alive")[0] == b"alive"


def test_a_child_outlives_its_thread_and_other_children():
    with ThreadPoolExecutor() as threads:
        child = threads.submit(Child, ["cat"], stdin=PIPE, stdout=PIPE).result()
    with child:
        Child(FAMILY).close()
        assert child.communicate(b"alive")[0] == b"alive"


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_stop_kills_a_group_that_does_not_exit(is_cancelled):
    async def main():
        with Child(["cat"], stdin=PIPE, stdout=PIPE) as witness:
            assert witness.stdin
            with witness.stdin:
                child = Child(FAMILY, stdout=witness.stdin)
            output = await witness.reader()
            assert await output.readline() == b"started\n"
            assert not await child.ended(0.01)
            stopping = asyncio.create_task(child.stop(100 if is_cancelled else 0.01))
            if is_cancelled:
                asyncio.get_running_loop().call_soon(stopping.cancel)
            await asyncio.wait([stopping])
            assert (child.returncode, stopping.cancelled()) == (-signal.SIGKILL, is_cancelled)
            assert await output.read() == b""

    asyncio.run(main())


def test_the_end_of_a_long_output_is_kept():
    child = Child(["sh", "-c", "seq 100000 >&2; echo; sleep 100 & exit 3"])
    asyncio.run(child.stop(100))
    child.close()
    assert (child.returncode, child.last_lines(2)) == (3, "99999; 100000")
