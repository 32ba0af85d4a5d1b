"""``--help-all``, which also shows what ``--help`` leaves out."""

from __future__ import annotations

import click

_NAME = "help_all"


def help_all_option(text: str) -> click.Option:
    """The option, with ``text`` as its description."""
    return click.Option(
        ["--help-all"], is_flag=True, is_eager=True, expose_value=False, callback=_show, help=text
    )


def wants_all(context: click.Context) -> bool:
    """Whether the help is being written for ``--help-all``."""
    return _NAME in context.meta


def _show(context: click.Context, _: click.Parameter, wanted: bool) -> None:
    if wanted and not context.resilient_parsing:
        context.meta[_NAME] = True
        click.echo(context.get_help())
        context.exit()
