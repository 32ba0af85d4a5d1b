"""Options of the command line. :mod:`harness.runs.plan.options` checks their values."""

from __future__ import annotations

from collections.abc import Callable
from copy import copy
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

import click
from click.core import ParameterSource

from harness.cli.completion import complete
from harness.cli.help_all import help_all_option, wants_all
from harness.cli.option_types import Promise, checked
from harness.core.cluster.compose_paths import join_paths
from harness.core.plan import Option
from harness.core.util.dry_run import dry_run
from harness.runs.plan.options import FIELDS, TYPES, option_of, parse, texts
from harness.store.latest import require_own_latest

Command = TypeVar("Command", bound=Callable[..., Any])

CORE = {
    "budget": "The time for all runs, such as 10m.",
    "server": "A command that starts one node.",
    "compose": "A Compose file that starts your system.",
    "client": "How to call your system: FILE.py or a command.",
    "embedded": "A library to test: FILE.py or a command.",
    "sql": "The URL of a SQL database.",
    "target": "A system from harness list targets.",
    "nodes": "The number or names of the nodes.",
    "workload": "What the clients do.",
    "nemeses": "Faults, such as kill,pause.",
    "promise": "The level to check.",
    "time_limit_s": "How long clients send requests.",
    "seed": "The seed for all random choices.",
    "resume": "Continue the last suite.",
    "dry_run": "Show the plan, and start nothing.",
    "help_all": "Show all options, with their full descriptions.",
}
"""The options that ``--help`` shows if the command has them, with texts that fit on one line."""

GROUPS = {
    "Most used": tuple(CORE),
    "System under test": (
        *("localhost", "containers", "maelstrom", "upgrade", "runtime", "vm_memory_mb", "vm_env"),
        *("ready_timeout_s", "election_timeout_ms", "options", "server_flags", "bugs", "plugins"),
    ),
    "Other machines": (
        *("hosts", "unit", "pid_file", "start_command", "ssh", "kubernetes", "namespace"),
        *("kubectl", "agent_image", "agent_namespace", "yes"),
    ),
    "Faults": (
        "intensity",
        "settled",
        "trusted",
        "actions",
        "rejoin",
        "data",
        "share",
        "branches",
        "firewall",
        "shaper",
    ),
    "Clients and load": (
        *("entry", "concurrency", "client_processes", "rate", "burst", "dataset"),
        *("operation_timeout_s", "host_network"),
    ),
    "Transactions": (
        *("isolation", "sql_replica", "sql_variety", "txn_length", "txn_keys", "txn_contention"),
        *("txn_reads", "txn_pause_ms"),
    ),
    "Verdict": (
        "failover",
        "copies",
        "after_disk_error",
        "needs_synchronized_clocks",
        "survives_lost_volume",
        *("keep_going", "recovery_timeout_s", "max_outage_s"),
        *("min_operations", "min_ok_during", "min_ok_after"),
    ),
}
"""The sections of ``--help-all``. All other options are in one more section at the end."""

"""The names of the option for the number of runs."""

_HELP_ALL = help_all_option("Show all options.")


def _brief(option: click.Option) -> click.Option:
    short = copy(option)
    _, mark, default = (option.help or "").partition("  [default:")
    short.help = CORE.get(option.name or "", "") + mark + default
    return short


class GroupedCommand(click.Command):
    """A command whose ``--help`` is short, and whose ``--help-all`` lists the options in groups."""

    def get_params(self, ctx: click.Context) -> list[click.Parameter]:
        """Like ``--help``, ``--help-all`` is not in ``params``, so it is no key of harness.toml."""
        return [*super().get_params(ctx), _HELP_ALL]

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Writes one section for each group."""
        options = (param for param in self.get_params(ctx) if isinstance(param, click.Option))
        if not wants_all(ctx):
            options = (_brief(option) for option in options)
        rows = {option.name: option.get_help_record(ctx) for option in options}
        groups = {**GROUPS, "Runs and output": tuple(rows)}
        for title, names in groups.items() if wants_all(ctx) else [("Options", (*CORE,))]:
            if shown := [row for name in names if (row := rows.pop(name, None))]:
                with formatter.section(title):
                    formatter.write_dl(shown, col_max=20)


class _RepeatedPaths(click.Option):
    """An option that can be repeated. Unlike with ``multiple``, its value stays one text."""

    def add_to_parser(self, parser: Any, ctx: click.Context) -> None:  # noqa: ARG002
        parser.add_option(obj=self, opts=self.opts, dest=self.name, action="append")

    def type_cast_value(self, ctx: click.Context, value: Any) -> Any:
        return super().type_cast_value(ctx, join_paths(value) if isinstance(value, list) else value)


def _check_out(context: click.Context, _: click.Parameter, out: Path) -> Path:
    """Some commands store their first run only after a long search."""
    if not context.resilient_parsing:
        require_own_latest(out)
    return out


_out_option = partial(
    click.option,
    "--out",
    type=click.Path(path_type=Path),
    default=Path("runs"),
    help="The folder in which runs are stored.",
)
out_option = _out_option(callback=_check_out)
read_only_out_option = _out_option()
json_option = click.option(
    "--json", "as_json", is_flag=True, help="Print the result as one JSON object in the last line."
)
jobs_option = click.option(
    "--jobs",
    type=click.IntRange(0, 1000),
    default=0,
    help="How many runs take place at once. 0 lets the harness choose. A single run of --nemesis "
    "crash:every tries this many crash states at once.",
)


def _begin_dry_run(context: click.Context, _: click.Parameter, wanted: bool) -> bool:
    if wanted:
        context.with_resource(dry_run())
    return wanted


dry_run_option = click.option(
    "--dry-run",
    is_flag=True,
    callback=_begin_dry_run,
    help="Start nothing. Show the nodes, their commands, the faults, and what cannot be tested.",
)
yes_option = click.option("--yes", is_flag=True, help=option_of(FIELDS["--yes"]).help)


def option_names(context: click.Context) -> dict[str, str]:
    """Maps each option, such as ``time-limit``, to the name of the function's argument."""
    options = (it for it in context.command.params if isinstance(it, click.Option))
    options = (it for it in options if it.name != "dry_run")  # A file must not disable all runs.
    return {flag.removeprefix("--"): str(it.name) for it in options for flag in it.opts}


def given_options(source: ParameterSource = ParameterSource.COMMANDLINE) -> dict[str, Any]:
    """The options of a run that the current command has from one source, by their names."""
    context = click.get_current_context()
    return {
        flag.removeprefix("--"): context.params[it.name]
        for flag, it in FIELDS.items()
        if context.get_parameter_source(it.name) is source
    }


def count_option(default: int | None, help: str) -> Callable[[Command], Command]:
    """The option for the number of runs."""
    return click.option("--test-count", type=click.IntRange(1), default=default, help=help)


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
                shell_complete=None if option.choices else complete,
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
    if name == "compose":
        return {"cls": _RepeatedPaths}
    if kind is bool:
        return {"is_flag": True}
    if option.choices:
        choice = Promise if name == "promise" else click.Choice
        return {"type": choice(option.choices), "metavar": option.placeholder or None}
    if kind == tuple[str, ...] and not option.joined:
        return {"multiple": True}
    if kind is str:
        return {}
    shown = {
        "nodes": "nodes",
        "localhost": "ports",
        tuple[int, ...]: "milliseconds",
        tuple[str, ...]: "names",
    }
    seconds = "seconds" if kind is float and option.least is None else "number"
    return {"type": checked(shown.get(name) or shown.get(kind) or seconds, check)}
