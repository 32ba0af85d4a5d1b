"""Errors that a user can cause. Each message is one or two lines: what is wrong and what to do."""

from __future__ import annotations

import errno
from collections.abc import Iterable

from harness.core.verdict import ExitCode


class HarnessError(Exception):
    """Base class of all errors that are shown without a traceback.

    The process ends with ``exit_code``.
    """

    exit_code = ExitCode.INTERNAL


class UsageError(HarnessError):
    """An option, a configuration file or an input file is wrong."""

    exit_code = ExitCode.USAGE


class FormatError(UsageError):
    """A history file is damaged. The message names path, line, column, and what was expected."""


class EnvironmentFailure(HarnessError):
    """This machine lacks something, or the system under test did not start.

    Attributes:
        nodes: those that have failed, if they are known. The report shows the end of their logs.
    """

    exit_code = ExitCode.ENVIRONMENT

    def __init__(self, *args: object, nodes: Iterable[str] = ()) -> None:
        super().__init__(*args)
        self.nodes = tuple(nodes)


class DiskFull(EnvironmentFailure):
    """The harness cannot write its own files, because the disk or the user's quota is full."""

    def __init__(self, path: str, reason: str) -> None:
        super().__init__(path, reason)
        self.path = path
        self.reason = reason

    def __str__(self) -> str:
        advice = "Free some space, or pass another folder with --out."
        return f"Cannot write to {self.path}: {self.reason}. {advice}"


def is_full_disk(error: BaseException) -> bool:
    """Whether an error means that the disk or the user's quota is full."""
    if isinstance(error, OSError):
        return error.errno in (errno.ENOSPC, errno.EDQUOT)
    return isinstance(error, DiskFull)


class NodeFailure(EnvironmentFailure):
    """A node did not start, or ended unexpectedly. The message includes the end of its log."""

    unserved = ""
    """``read`` if the nodes run and have a leader, but some of them serve no reads."""

    def reworded(self, message: str) -> NodeFailure:
        """The same failure with another message."""
        failure = NodeFailure(message, nodes=self.nodes)
        failure.unserved = self.unserved
        return failure


class LoadOver(EnvironmentFailure):
    """The load ended while a fault still waited for a leader or a server."""


class OutOfTime(HarnessError):
    """The time limit was reached before there was anything to check."""

    exit_code = ExitCode.UNKNOWN


class Failed(Exception):
    """A client raises this if the system refused a call. Such a call never takes effect.

    After any other exception the harness assumes that a write may have taken effect.
    """


def unknown(what: str, name: str, known: Iterable[str]) -> UsageError:
    """An error for an unknown name. It suggests similar names, and lists all of them."""
    names = list(known)
    meant = did_you_mean(name, names)
    return UsageError(f"unknown {what} {name!r}{meant} (there are: {', '.join(names) or 'none'})")


def did_you_mean(name: str, known: Iterable[str]) -> str:
    """The part of a message that suggests similar names. Empty if there are none."""
    from difflib import get_close_matches

    near = " or ".join(get_close_matches(name, known, cutoff=0.8))
    return f": did you mean {near}?" if near else ""
