"""Warns about a member of the user's class whose name is almost that of a hook.

A hook is an optional member, so the harness would silently ignore a misspelt one. A member that
the user's own file uses is a helper, and gets no warning.
"""

from __future__ import annotations

import ast
import inspect
import multiprocessing
import re
import sys
from collections.abc import Collection, Iterable, Iterator
from difflib import SequenceMatcher
from functools import cache

from harness.core import cluster, programs, protocols, simulation, traits
from harness.core.application import SET_UP
from harness.core.clients.user_code import user_bases
from harness.core.operations import known_functions
from harness.core.protocols import targets
from harness.target.adapters.custom.actions import STANDARD
from harness.target.adapters.custom.user_client import method_names

_CLASSES = inspect.getmembers(targets, inspect.isclass)
_OF_TARGETS = {kind for _, kind in _CLASSES if type(kind) is type(protocols.Target)}

INTERFACES: dict[str, tuple[type, ...]] = {
    "target": (
        traits.TargetTraits,
        *_OF_TARGETS - {cluster.Cluster, protocols.Client},
        programs.HasPrograms,
        programs.HasFolders,
        simulation.Simulable,
    ),
    "workload": (protocols.Workload, traits.WorkloadTraits),
    "nemesis": (protocols.Nemesis, traits.NemesisTraits),
    "checker": (protocols.Checker, traits.CheckerTraits),
    "runtime": (
        cluster.Runtime,
        cluster.HasImages,
        protocols.AcceptsExternalContainers,
        protocols.ExplainsNodes,
        programs.BringsPrograms,
        simulation.OwnsEventLoop,
        traits.RuntimeTraits,
    ),
}
"""The classes that declare the hooks of each kind of plug-in."""

CLIENT_HOOKS = (
    *(*STANDARD, SET_UP, "set_up_cluster", "settings"),
    *("position", "value_type", "close", "connect"),
)
"""The members of a client class besides its operations (docs/client-reference.md)."""

SIMILAR = 0.88
"""The least similarity of a misspelling. ``leadr`` has it, but ``is_leader`` and ``header`` not."""
SHORT = 7
"""A hook with at most this number of letters is another word with an ending, like ``closed``."""


def warn_of_misspellings(role: str, plugin: object, called: Collection[str] = ()) -> None:
    """Prints a line for each misspelt hook of an object or a class, once in a series of runs.

    ``called`` has other members that the run calls by their names.
    """
    kind = plugin if isinstance(plugin, type) else type(plugin)
    own = user_bases(kind)
    if not own:
        return
    for name, hook in misspellings(role, kind, own):
        if name not in called:
            warn(f"{role} {kind.__name__}: `{name}` is not used. Did you mean `{hook}`?")


@cache
def warn(message: str) -> None:
    """Prints a warning, once in a series of runs."""
    if not multiprocessing.parent_process():  # The workers of a series plan again.
        sys.stderr.write(f"harness: warning: {message}\n")


def misspellings(role: str, kind: type, own: Collection[type]) -> Iterator[tuple[str, str]]:
    """Yields each misspelt member with its hook. ``own`` are the bases that the user wrote."""
    defined = _members(own)
    used: set[str] = set()
    for base in own:
        try:
            source = inspect.getsource(sys.modules[base.__module__])
            nodes = [*ast.walk(ast.parse(source))]
        except (OSError, TypeError, KeyError, SyntaxError):
            return  # Without the source, a helper looks like a misspelling.
        for node in nodes:
            match node:
                case ast.Attribute(attr=name, ctx=ast.Load()) | ast.Name(id=name, ctx=ast.Load()):
                    used.add(name)
                case ast.ClassDef(name=base.__name__) if role != "client":
                    # Only a client must have its hooks in the class itself.
                    defined.update(re.findall(r"\bself\.([a-z]\w*)", ast.unparse(node)))
    inherited = [base for base in kind.__mro__ if base not in own]
    if role == "client":
        hooks = {*CLIENT_HOOKS, *(name for f in known_functions() for name in method_names(f))}
    else:
        hooks = _members([*INTERFACES[role], *inherited])
    for name in sorted(defined - used - hooks - _members(inherited)):
        if close := [hook for hook in hooks - defined if _resembles(name, hook)]:
            yield name, min(close)


def _members(kinds: Iterable[type]) -> set[str]:
    names = (name for kind in kinds for name in (*vars(kind), *inspect.get_annotations(kind)))
    return {name for name in names if name[0] != "_" and not name.isupper()}


def _resembles(name: str, hook: str) -> bool:
    """Whether a name is almost a hook's, for example with two neighbouring letters swapped."""
    name, hook = name.lower().replace("_", ""), hook.replace("_", "")
    if len(hook) <= SHORT and hook in name:
        return name == hook
    swaps = (hook[:at] + hook[at + 1] + hook[at] + hook[at + 2 :] for at in range(len(hook) - 1))
    return name in swaps or SequenceMatcher(None, name, hook).ratio() >= SIMILAR
