"""Options of the command line. :mod:`harness.runs.plan.options` checks their values."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

import click
from click.core import ParameterSource

from harness.cli.option_types import Promise, checked
from harness.core.plan import Option
from harness.runs.plan.options import FIELDS, TYPES, option_of, parse, texts

Command = TypeVar("Command", bound=Callable[..., Any])

GROUPS = {
    "Most used": ("compose", "client", "embedded", "sql", "nemeses", "workload", "time_limit_s"),
    "System under test": (
        *("target", "containers", "server", "maelstrom", "upgrade", "nodes", "runtime"),
        *("ready_timeout_s", "election_timeout_ms", "options", "bugs", "plugins"),
        *("vm_memory_mb", "vm_env"),
    ),
    "Other machines": (
        *("hosts", "unit", "pid_file", "start_command", "ssh", "kubernetes", "namespace"),
        *("kubectl", "agent_image", "agent_namespace", "yes"),
    ),
    "Faults": ("intensity", "settled", "actions", "rejoin", "data", "branches", "firewall"),
    "Clients and load": (
        *("concurrency", "client_processes", "rate", "burst"),
        *("operation_timeout_s", "host_network", "seed"),
    ),
    "Transactions": (
        *("isolation", "sql_replica", "sql_variety", "txn_length", "txn_keys", "txn_contention"),
        *("txn_reads", "txn_pause_ms"),
    ),
    "Verdict": (
        *("promise", "keep_going", "recovery_timeout_s", "max_outage_s"),
        *("min_operations", "min_ok_during", "min_ok_after"),
    ),
}
"""The sections in the help of ``harness run``, each with its options.

All other options are in one more section at the end, ``Output``.
"""


class GroupedCommand(click.Command):
    """A command whose help lists its options in groups."""

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Writes one section for each group."""
        rows = {it.name: it.get_help_record(ctx) for it in self.get_params(ctx)}
        for title, names in {**GROUPS, "Output": tuple(rows)}.items():
            with formatter.section(title):
                found = [row for it in names if it in rows and (row := rows.pop(it))]
                formatter.write_dl(found)


out_option = click.option(
    "--out",
    type=click.Path(path_type=Path),
    default=Path("runs"),
    help="The folder of all runs.",
)
json_option = click.option(
    "--json", "as_json", is_flag=True, help="Print the result as one JSON object in the last line."
)
jobs_option = click.option(
    "--jobs",
    type=click.IntRange(0, 1000),
    default=0,
    help="The number of runs at a time. 0 means as many as the machine carries.",
)
yes_option = click.option("--yes", is_flag=True, help=option_of(FIELDS["--yes"]).help)


def option_names(context: click.Context) -> dict[str, str]:
    """Maps each option, such as ``time-limit``, to the name of the function's argument."""
    options = (it for it in context.command.params if isinstance(it, click.Option))
    return {flag.removeprefix("--"): str(it.name) for it in options for flag in it.opts}


def given_options(source: ParameterSource = ParameterSource.COMMANDLINE) -> dict[str, Any]:
    """The options of a run that the current command has from one source, by their names."""
    context = click.get_current_context()
    return {
        flag.removeprefix("--"): context.params[it.name]
        for flag, it in FIELDS.items()
        if context.get_parameter_source(it.name) is source
    }


def count_option(flag: str, default: int | None, help: str) -> Callable[[Command], Command]:
    """An option for the number of runs.

    Every command accepts all names of this option, such as ``--seeds`` and ``--trials``. The help
    shows ``flag`` first.
    """
    others = (it for it in ("--test-count", "--seeds", "--trials", "--tries") if it != flag)
    name = flag.removeprefix("--").replace("-", "_")
    kind = click.IntRange(1)
    return click.option(flag, *others, name, type=kind, default=default, help=help)


def names(text: str | tuple[str, ...]) -> tuple[str, ...]:
    """Splits names at the commas, as in ``partition,kill``. ``none`` means no name."""
    return texts(text, joined=True)


def spec_options(*chosen: str, **defaults: Any) -> Callable[[Command], Command]:
    """Returns a decorator that adds the options of a run to a command.

    Each option belongs to a field of :class:`RunSpec`. ``chosen`` names the fields; the default is
    all fields. The command's function gets each value as an argument with the field's name.
    ``defaults`` replace the defaults of the fields for this command only. If a default is None, the
    option has no default.
    """

    has_names = not chosen or "compose" in chosen

    def decorate(command: Command) -> Command:
        for flag, field in reversed([*FIELDS.items()]):
            if chosen and field.name not in chosen:
                continue
            option = option_of(field)
            default = defaults.get(field.name, field.default)
            command = click.option(
                flag,
                field.name,
                default=(default or None) if option.choices else _typed(default),
                show_default=bool(default),
                help=option.help,
                **_kind(field.name, option, partial(parse, field), names_allowed=has_names),
            )(command)
        return command

    return decorate


def _typed(default: Any) -> Any:
    """Converts a default value to the text that a user would type."""
    match default:
        case float():
            return f"{default:g}"
        case (str(), *_):
            return ",".join(default)
        case _:
            return default


def _kind(
    name: str, option: Option, check: Callable[[Any], Any], *, names_allowed: bool
) -> dict[str, Any]:
    kind = TYPES[name]
    if name == "nodes" and not names_allowed:
        return {"type": click.IntRange(1, 9)}
    if kind is bool:
        return {"is_flag": True}
    if option.choices:
        choice = Promise if name == "promise" else click.Choice
        return {"type": choice(option.choices), "metavar": option.placeholder or None}
    if kind == tuple[str, ...] and not option.joined:
        return {"multiple": True}
    if kind is str:
        return {}
    shown = {"nodes": "nodes", tuple[int, ...]: "milliseconds", tuple[str, ...]: "names"}
    seconds = "seconds" if kind is float and option.least is None else "number"
    return {"type": checked(shown.get(name) or shown.get(kind) or seconds, check)}
