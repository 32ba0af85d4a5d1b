"""Completes the values of options in a shell."""

from __future__ import annotations

import os
import re

import click
from click.shell_completion import BashComplete, CompletionItem, add_completion_class

from harness.runs.plan import plugins

KINDS = {"--target": "targets", "--workload": "workloads", "--runtime": "runtimes"}


def complete(_: click.Context, option: click.Parameter, typed: str) -> list[CompletionItem]:
    """The installed names that begin with the typed text. Without any, the shell offers files."""
    flag, (before, comma, last) = option.opts[0], typed.rpartition(",")
    names = [*plugins.found(KINDS[flag])] if flag in KINDS else []
    if flag == "--runtime":
        names += ["auto", "none"]
    if flag == "--nemesis":
        family, colon, _variant = last.partition(":")
        names = ["all", "none", *plugins.found("nemeses")]
        if colon and family in plugins.found("nemeses"):
            names = [f"{family}:{name}" for name in plugins.nemesis(family).variants]
    if f"{flag}={typed}" in os.environ.get("COMP_WORDS", "").split():
        before = f"{flag}={before}"  # Zsh and fish replace the whole word.
    items = [CompletionItem(before + comma + name) for name in names if name.startswith(last)]
    return items or [CompletionItem(typed, "file")]


@add_completion_class
class Bash(BashComplete):
    """Bash splits ``--nemesis=kill:leader`` into five words, and replaces only the last one."""

    def get_completion_args(self) -> tuple[list[str], str]:
        words, last = super().get_completion_args()
        *words, last = re.sub(r"\0([:=])\0?", r"\1", "\0".join([*words, last])).split("\0")
        return words, last

    def format_completion(self, item: CompletionItem) -> str:
        return f"{item.type},{item.value.rpartition(':')[2]}"
