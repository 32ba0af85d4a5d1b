"""Runs the command-line tools for the kernel's network: nft, iptables and tc."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from harness.agent.linux import in_netns

ENVIRONMENT = {
    **os.environ,
    "LC_ALL": "C",
    # These tools are often in folders that are not on an ordinary user's PATH.
    "PATH": f"{os.environ.get('PATH', '/usr/bin:/bin')}:/usr/local/sbin:/usr/sbin:/sbin",
    # iptables locks this file to protect the host's tables. An ordinary user could not open it, and
    # no other program writes to the tables of nodes. A guest removes this setting.
    "XTABLES_LOCKFILE": "/dev/null",
}
_TIMEOUT_S = 10.0


class Refused(Exception):
    """The request is not possible now. The message is one line."""


class NotRunning(Refused):
    """The server has no running process."""

    code = "not running"


class ToolFailed(Exception):
    """A tool is not installed, or it failed. The message is one line."""


@dataclass(frozen=True)
class Command:
    """A command with its standard input.

    It runs in the network namespace ``netns``. None means the current namespace.
    """

    argv: Sequence[str]
    text: str = ""
    netns: int | None = None


def run(command: Command) -> str:
    """Runs a command and returns its standard output.

    Raises:
        ToolFailed: the command failed.
    """
    return run_all([command])[0]


def run_all(commands: Iterable[Command]) -> list[str]:
    """Runs commands in parallel and returns the standard output of each.

    Raises:
        ToolFailed: a command failed. All others have ended by then.
    """
    results = try_all(commands)
    for result in results:
        if isinstance(result, ToolFailed):
            raise result
    return [result for result in results if isinstance(result, str)]


def try_all(commands: Iterable[Command]) -> list[str | ToolFailed]:
    """Runs commands in parallel. Returns the standard output of each, or its failure."""
    started = [(command, _start(command)) for command in commands]
    return [_finish(command, process) for command, process in started]


def _start(command: Command) -> subprocess.Popen[str] | ToolFailed:
    name = command.argv[0]
    try:
        with in_netns(command.netns):
            return subprocess.Popen(
                command.argv,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                text=True,
                env=ENVIRONMENT,
            )
    except FileNotFoundError:
        return ToolFailed(f"{name} is not installed")
    except OSError as error:
        return ToolFailed(f"{name}: {error.strerror}")


def _finish(command: Command, process: subprocess.Popen[str] | ToolFailed) -> str | ToolFailed:
    if isinstance(process, ToolFailed):
        return process
    try:
        stdout, stderr = process.communicate(command.text, timeout=_TIMEOUT_S)
    except subprocess.TimeoutExpired:
        process.kill()
        process.communicate()
        return ToolFailed(f"{command.argv[0]} did not end within {_TIMEOUT_S:.0f} s")
    if process.returncode == 0:
        return stdout
    lines = [line.strip() for line in stderr.splitlines() if line.strip()]
    return ToolFailed(f"{command.argv[0]}: {lines[0] if lines else 'failed without a message'}")


def log(line: str) -> None:
    """Writes a line to the agent's log, which is its standard error."""
    with suppress(OSError):  # the harness may be gone
        sys.stderr.write(f"{line}\n")
        sys.stderr.flush()
