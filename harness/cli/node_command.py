"""``harness replay --until TIME --exec COMMAND``: looks into the nodes at a moment of a run.

TIME is rounded up to a multiple of 20 ms. ``$PID`` is empty while the server is down. During the
command, the servers keep running, and their new log lines are printed. Debuggers cannot be
interactive.

To see the stacks of a Go or Java server, use ``kill -QUIT $PID; sleep 1``. For a C server, use
``gdb -p $PID -batch -ex bt``.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.cli.meter import say, say_json
from harness.core.errors import EnvironmentFailure, UsageError, unknown
from harness.core.events import Noted, RunEvent
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode
from harness.optional.vm.messages import Order
from harness.optional.vm.node_command import LOGGED, OUTPUT, STATUS
from harness.optional.vm.replay import is_same_until, repetition
from harness.reports.words import instant
from harness.runs.execute import completed, run_quietly
from harness.store.layout import NODES


def run_at(
    then: RunRecord, at_ns: int, command: str, nodes: tuple[str, ...], *, as_json: bool
) -> ExitCode:
    """Repeats a run up to a moment, and prints the output of a command on each node."""
    run = repetition(then)
    for node in sorted({*nodes} - {*run.plan.nodes}):
        raise unknown("node", node, run.plan.nodes)
    if at_ns >= then.duration_ns:
        raise UsageError(f"The run ended at {instant(then.duration_ns)}. Pass an earlier --until.")
    order = Order(at_ns, command=command, nodes=nodes or run.plan.nodes)
    found = {}
    with TemporaryDirectory(prefix="harness-") as scratch:
        now = completed(run_quietly(replace(run, orders=(order,)), Path(scratch), _show, ()))
        for node in order.nodes:
            paths = [now.folder / NODES / node / it for it in (STATUS, OUTPUT, LOGGED)]
            if not all(it.exists() for it in paths):
                raise EnvironmentFailure(f"The run ended before the command. {now.ending.sentence}")
            found[node] = [it.read_text("utf-8", "replace") for it in paths]
    if not is_same_until(then, now, at_ns):
        raise EnvironmentFailure("The run does not repeat exactly. Remove --exec to see why.")
    for node, (status, output, logged) in found.items():
        say(
            "",
            f"{node} at {instant(at_ns)}, exit code {status}:",
            *output.expandtabs().splitlines(),
        )
        if logged:
            say(f"{node} logged meanwhile:", *logged.expandtabs().splitlines())
    if as_json:
        printed = {
            node: {"exit_code": int(status), "output": output, "logged": logged}
            for node, (status, output, logged) in found.items()
        }
        say_json(exit_code=ExitCode.VALID, nodes=printed)
    return ExitCode.VALID


def _show(event: RunEvent) -> None:
    if isinstance(event, Noted):
        say(event.words)
