"""All that the main path uses of the optional features in :mod:`harness.optional`.

A feature is imported when one of these names is first used, so write ``optional.name`` where it is
needed, and never import the name. Runtimes and targets are found by their entry points instead.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from harness.optional.crashes.results import store_search
    from harness.optional.crashes.runner import Runner
    from harness.optional.crashes.suspects import suspected_syncs, undone_before_exit
    from harness.optional.maelstrom.workloads import MAELSTROM_WORKLOADS
    from harness.optional.raft_rules.survey import first_mistake, mistakes
    from harness.optional.sql.adapter.application import ApplicationTarget
    from harness.optional.sql.adapter.target import SqlTarget
    from harness.optional.sql.adapter.url import Url, without_password
    from harness.optional.sql.dialects import dialect_of_url
    from harness.optional.sql.embedded import HostedConnection, RemoteConnection, UrlDatabase
    from harness.optional.sql.play_scripts import with_played_scripts
    from harness.optional.sql.published_bugs import UPSERT_READ, PublishedBug, published
    from harness.optional.sql.reporting.script import Database, script
    from harness.optional.sql.reporting.statements import Ran, what_ran
    from harness.optional.sql.variety import GROUPS
    from harness.optional.threads.causes import (
        only_held_point,
        several_held_points,
        suspected_points,
    )
    from harness.optional.threads.crashes import FunctionCrashFault
    from harness.optional.threads.holds import ThreadsFault
    from harness.optional.vm.host import conduct_in_vm
    from harness.optional.vm.packs import pack, unpack
    from harness.optional.vm.recipe import Recipe
    from harness.optional.vm.replay import VmReplay
else:  # A type checker would accept every name.

    def __getattr__(name: str) -> object:
        if name in MODULES:
            return getattr(import_module(f"harness.optional.{MODULES[name]}"), name)
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


MODULES = {
    "store_search": "crashes.results",
    "Runner": "crashes.runner",
    "suspected_syncs": "crashes.suspects",
    "undone_before_exit": "crashes.suspects",
    "MAELSTROM_WORKLOADS": "maelstrom.workloads",
    "first_mistake": "raft_rules.survey",
    "mistakes": "raft_rules.survey",
    "ApplicationTarget": "sql.adapter.application",
    "SqlTarget": "sql.adapter.target",
    "Url": "sql.adapter.url",
    "without_password": "sql.adapter.url",
    "dialect_of_url": "sql.dialects",
    "HostedConnection": "sql.embedded",
    "RemoteConnection": "sql.embedded",
    "UrlDatabase": "sql.embedded",
    "with_played_scripts": "sql.play_scripts",
    "PublishedBug": "sql.published_bugs",
    "UPSERT_READ": "sql.published_bugs",
    "published": "sql.published_bugs",
    "Database": "sql.reporting.script",
    "script": "sql.reporting.script",
    "Ran": "sql.reporting.statements",
    "what_ran": "sql.reporting.statements",
    "GROUPS": "sql.variety",
    "only_held_point": "threads.causes",
    "several_held_points": "threads.causes",
    "suspected_points": "threads.causes",
    "FunctionCrashFault": "threads.crashes",
    "ThreadsFault": "threads.holds",
    "conduct_in_vm": "vm.host",
    "pack": "vm.packs",
    "unpack": "vm.packs",
    "Recipe": "vm.recipe",
    "VmReplay": "vm.replay",
}
"""The module of each name."""
