"""Makes sure that faults on a machine of the user end, even if the agent is killed.

The first process is the guardian. It forks the agent, waits for its end, and undoes what is left in
the journal. If the guardian is killed instead, the agent gets SIGTERM and undoes everything itself.
"""

from __future__ import annotations

import asyncio
import os
import signal
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from typing import NoReturn

from harness.agent import linux, tools
from harness.agent.journal import Journal
from harness.agent.servers import processes

_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)
_TOOLS_END_S = 6.0


def guard(serve: Callable[[Journal], None]) -> None:
    """Calls ``serve`` in a child process. Returns when it has ended and everything is undone."""
    # Other programs write to this machine's iptables, too.
    del tools.ENVIRONMENT["XTABLES_LOCKFILE"]
    journal, guardian = Journal.create(), os.getpid()
    agent = os.fork()
    if agent == 0:
        _be_agent(serve, journal, guardian)

    def pass_on(_number: int, _frame: object) -> None:
        with suppress(ProcessLookupError):
            os.kill(agent, signal.SIGTERM)

    for number in _SIGNALS:
        signal.signal(number, pass_on)
    # As the first process of a container, the guardian also gets orphans.
    while (ended := os.waitpid(-1, os.WUNTRACED))[0] != agent:
        pass
    _ignore_signals()
    if os.WIFSTOPPED(status := ended[1]):
        # A stopped agent would leave a server paused or killed.
        os.kill(agent, signal.SIGKILL)
        os.waitpid(agent, 0)
        tools.log("it was stopped by a signal")
    elif os.WIFSIGNALED(status):
        killer = signal.Signals(os.WTERMSIG(status))
        silent = killer == signal.SIGALRM
        tools.log("it heard nothing from the harness" if silent else f"it got {killer.name}")
    _await_tools(agent)
    for failure in asyncio.run(journal.undo()):
        tools.log(f"not undone: {failure}")


def _be_agent(serve: Callable[[Journal], None], journal: Journal, guardian: int) -> NoReturn:
    try:
        os.setpgid(0, 0)
        _ignore_signals()
        linux.die_with_parent(signal.SIGTERM)
        try:
            if os.getppid() == guardian:
                serve(journal)
        finally:
            signal.alarm(0)
            _ignore_signals()
            asyncio.run(journal.undo())
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(0)


def _ignore_signals() -> None:
    # Servers that are started now would inherit SIG_IGN, but not a handler.
    for number in _SIGNALS:
        signal.signal(number, lambda *_: None)


def _await_tools(group: int) -> None:
    """Waits for the commands of a killed agent, which could otherwise inject a fault later."""
    deadline = time.monotonic() + _TOOLS_END_S
    with suppress(ProcessLookupError, PermissionError):
        while time.monotonic() < deadline:
            processes.reap()
            os.killpg(group, 0)
            time.sleep(0.01)
        os.killpg(group, signal.SIGKILL)
