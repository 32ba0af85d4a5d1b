"""The command line: parses options and prints results. :mod:`harness.runs` does the work.

Errors that a user can cause are reported in one or two lines on standard error, and by the exit
code (:class:`~harness.core.verdict.ExitCode`). A traceback shows a bug in the harness. The exit
code is then 70.
"""

from __future__ import annotations

import gc
import os
import shlex
import signal
import sys
import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from importlib import import_module
from types import FrameType
from typing import Any

import click

from harness.cli.help_all import help_all_option, wants_all
from harness.core.errors import HarnessError
from harness.core.results.settings import without_secrets_of
from harness.core.util.gc_control import gc_disabled
from harness.core.util.signals import noting_ctrl_c
from harness.core.verdict import ExitCode
from harness.core.version import __version__
from harness.privacy.output import delivered
from harness.privacy.redaction import Redactor

SHORT_HELP = """\
harness tests whether a cluster, a library or an application keeps its promises
while faults are injected.

  harness run --nemesis partition   test the included Raft cluster
  harness new client NAME           write a client for your own system
  harness suite --budget 10m        let the harness choose the faults
  harness check FILE                check a recorded history
  harness doctor                    show what works on this machine

`harness --help` lists more commands. `harness COMMAND --help` describes one.
"""

SELDOM_NEEDED = "More commands"
"""The section that only ``--help-all`` shows."""

TASKS = {
    "Test a system": {
        "run": "Start a cluster, inject faults, and check the recorded history.",
        "suite": "Test a system with many workloads and faults.",
        "check": "Check recorded histories or stored runs.",
    },
    "After a failure": {
        "shrink": "Find the smallest run that still fails in the same way.",
        "replay": "Repeat a stored run.",
        "confirm": "Test whether a fix has removed the violation of a run.",
        "accept": "Accept a finding, so that it no longer fails runs and suites.",
    },
    "Set up and clean up": {
        "new": "Write an example of a client or a plug-in.",
        "list": "List systems, workloads, faults, models, checks and runs.",
        "doctor": "Show what works on this machine, and how to install the rest.",
        "clean": "Remove what killed runs have left behind.",
    },
    SELDOM_NEEDED: {
        "explain": "Find the moment at which a violation became inevitable.",
        "bisect": "Find the first commit in which a run's violation occurs.",
        "report": "Write the report of a stored run again.",
        "serve": "Show all runs and reports on a web page.",
        "get": "Install programs that a target needs.",
        "museum": "Demonstrate known bugs of real systems.",
        "zoo": "Count the reference Raft's seeded bugs that the harness finds.",
    },
}
"""The sections of ``harness --help-all``."""

COMMANDS = {name: words for commands in TASKS.values() for name, words in commands.items()}
"""The commands, each with its short help.

The command NAME is the function ``NAME_command`` in the module ``harness.cli.NAME``. It returns
its exit code, or nothing if it can fail only with an exception.
"""

COMPLETE = "_HARNESS_COMPLETE"
"""The environment variable with which a shell asks for completions.

See "Shell Completion" in click's documentation.
"""


class Command(click.Command):
    """A command whose module is imported only when the user calls the command."""

    def make_context(self, *arguments: Any, **more: Any) -> click.Context:
        """Imports the real command and creates its context."""
        name = f"harness.cli.{self.name}"
        if name not in sys.modules:
            # Modules are never garbage, so the collector need not visit them, now or at the exit.
            with gc_disabled():
                import_module(name)
                gc.freeze()
        command: click.Command = getattr(import_module(name), f"{self.name}_command")
        return command.make_context(*arguments, **more)


class Group(click.Group):
    """A group whose help orders the commands by task."""

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Writes a section for each task."""
        width = max(map(len, COMMANDS))
        for task, commands in TASKS.items():
            if task == SELDOM_NEEDED and not wants_all(ctx):
                continue
            with formatter.section(task):
                formatter.write_dl([(name.ljust(width), it) for name, it in commands.items()])


@click.group(
    cls=Group,
    params=[help_all_option("Show all commands.")],
    commands=[Command(name, short_help=words) for name, words in COMMANDS.items()],
    invoke_without_command=True,
    epilog='Tab completion: eval "$(_HARNESS_COMPLETE=bash_source harness)"',
    context_settings={"show_default": True},
)
@click.version_option(__version__, prog_name="quorum-harness")
@click.pass_context
def cli(context: click.Context) -> None:
    """Test whether a cluster, a library or an application keeps its promises under faults."""
    if context.invoked_subcommand is None:
        click.echo(SHORT_HELP, nl=False)


def main(arguments: list[str] | None = None) -> int:
    """Runs the command line and returns the exit code."""
    if sys.platform == "win32":
        words = "Windows is not supported. Install and run the harness in WSL2."
        return _complain(words, ExitCode.ENVIRONMENT)
    given = sys.argv[1:] if arguments is None else arguments
    with _signals(), delivered():
        # Not list(…): after `harness list` that name is a module here.
        code = _run([*given])
    if given[:1] == ["bisect"]:
        from harness.cli.bisect import for_git

        return for_git(code, given)
    return code


def _run(arguments: list[str]) -> int:
    """Runs a command and returns its exit code.

    This replaces click's own ``main``, which returns 1 whenever a pipe breaks.
    """
    try:
        if os.environ.get(COMPLETE):
            from click.shell_completion import shell_complete

            import_module("harness.cli.completion")  # It replaces click's class for Bash.
            return shell_complete(cli, {}, "harness", COMPLETE, os.environ[COMPLETE])
        with noting_ctrl_c(), cli.make_context("harness", arguments) as context:
            return int(cli.invoke(context) or 0)
    except click.exceptions.Exit as done:
        return done.exit_code
    except HarnessError as error:
        return _complain(str(error), error.exit_code, arguments)
    except click.ClickException as error:
        command = error.ctx if isinstance(error, click.UsageError) else None
        where = f" (see `{command.command_path} --help`)" if command else ""
        return _complain(error.format_message() + where, ExitCode.USAGE, arguments)
    except KeyboardInterrupt:
        return _complain("Interrupted.", ExitCode.INTERRUPTED)
    except Exception as error:
        from harness.core.clients.user_code import blamed

        if isinstance(mistake := blamed(error), HarnessError):
            return _complain(str(mistake), mistake.exit_code, arguments)
        if isinstance(error, OSError):  # For example a full disk, or a folder that was removed.
            where = f"{error.filename}: " if error.filename else ""
            return _complain(f"{where}{error.strerror or error}", ExitCode.ENVIRONMENT, arguments)
        if isinstance(error, UnicodeEncodeError) and sys.getfilesystemencoding() != "utf-8":
            words = (
                f"The locale's encoding lacks {error.object[error.start]!a}. Set LC_ALL=C.UTF-8."
            )
            return _complain(words, ExitCode.ENVIRONMENT, arguments)
        traceback.print_exc()
        return _complain("Internal error. This is a bug in the harness: please report it.", 70)


@contextmanager
def _signals() -> Iterator[None]:
    """Inside this context, SIGTERM acts like Ctrl-C, and SIGHUP is ignored.

    By default, SIGTERM would end the harness at once and leave processes and folders behind. SIGHUP
    comes when the terminal is lost. The run then continues to its verdict.
    """
    ours: dict[int, Callable[[int, FrameType | None], Any] | signal.Handlers] = {
        signal.SIGTERM: signal.default_int_handler,
        signal.SIGHUP: signal.SIG_IGN,
    }
    changed = [number for number in ours if signal.getsignal(number) is signal.SIG_DFL]
    for number in changed:
        signal.signal(number, ours[number])
    try:
        yield
    finally:
        for number in changed:
            signal.signal(number, signal.SIG_DFL)


def _complain(words: str, code: int, arguments: Sequence[str] = ()) -> int:
    redactor = Redactor()
    for argument in (*arguments, shlex.join(arguments)):
        redactor.command(argument)
    words = redactor.without_known(without_secrets_of(arguments, words))
    click.echo(f"harness: {words}", err=True)
    return int(code)
