"""Chooses the services of a Compose file that are the nodes of the cluster.

Nodes usually share an image. But so do the services that found the cluster, generate load, or watch
the nodes. Such a service is left out only if its settings show a reason. Its name shows
nothing, because a voter may be called ``bootstrap``.

In a partition, Redis Sentinels stay with the majority, unless you name them in ``--nodes``.
"""

from __future__ import annotations

import json
import re
from collections import Counter, defaultdict
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeAlias

Services: TypeAlias = Mapping[str, Mapping[str, Any]]

_SENTINEL = "it is a Sentinel"
_TASKS = {
    "it prepares the cluster": "init initializer setup bootstrap configure migrate migration",
    "it is a client": "load loadgen generator bench benchmark workload client cli tester",
    "it monitors the cluster": "exporter",
}
"""A reason → the subcommands that show it."""
_CLIENT_PROGRAM = re.compile(r".*[-_](cli|benchmark)|mongosh|mongo|psql|pgbench|etcdctl|cqlsh")
_SENTINEL_SOURCE = re.compile(r'sentinel/?([:@][^"]*)?"')
"""Matches an image such as ``redis-sentinel:7``, and the folder or the Dockerfile of a build."""
_SENTINEL_RECIPE = re.compile(r"(?im)^[^#\n]*(-sentinel\b|sentinel[\w-]*\.(conf|sh)\b)")
"""Matches a line of a Dockerfile with a Sentinel's program, configuration or script."""
_WRAPPER = re.compile(r"(ba|da|a)?sh|env|exec|tini|python[\d.]*|node|java|ruby|.*entrypoint.*")
"""Programs that only start the program which the next word names."""


@dataclass(frozen=True, slots=True)
class Choice:
    """The nodes, and the reasons for this choice as text."""

    nodes: tuple[str, ...]
    why: str


def choose(services: Services) -> Choice:
    """Chooses the largest group of servers that share an image, or all servers if none do."""
    groups = defaultdict(list)
    for name, service in services.items():
        groups[source_of(service)].append(name)
    reasons = {name: other_task(name, services) for name in services}
    if all(reasons.values()):
        reasons = {
            name: "" if has_container(services[name]) else reasons[name] for name in services
        }
    for names in groups.values():
        reasons |= _other_programs([it for it in names if not reasons[it]], services)
    servers = [[it for it in names if not reasons[it]] for names in groups.values()]
    largest = max(servers, key=len, default=[])
    if len(largest) > 1:
        image = services[largest[0]].get("image")
        nodes, why = largest, f"they share the image {image}" if image else "they share a build"
    else:
        nodes, why = [it for it in services if not reasons[it]], "no servers share an image"
    others = [f"not {it} ({reasons[it] or 'another image'})" for it in services if it not in nodes]
    return Choice(tuple(nodes), "; ".join([why, *others]))


def sentinels(services: Services) -> list[str]:
    """The services that are Redis Sentinels."""
    return [name for name in services if other_task(name, services) == _SENTINEL]


def replicas(service: Mapping[str, Any]) -> int:
    """The number of a service's containers."""
    return int((service.get("deploy") or {}).get("replicas", service.get("scale", 1)))


def source_of(service: Mapping[str, Any]) -> str:
    """A service's image or build, as a text that can be compared."""
    return json.dumps(service.get("image") or service.get("build"))


def is_active(service: Mapping[str, Any]) -> bool:
    """Whether Compose starts a service. Reading the file has removed the active profiles."""
    return not service.get("profiles")


def has_container(service: Mapping[str, Any]) -> bool:
    """A service with a provider has no image. Compose lets another program supply it."""
    return not service.get("provider")


def other_task(name: str, services: Services) -> str:
    """Why a service is no server of the cluster, judging by its own settings. May be empty."""
    service = services[name]
    if not is_active(service):
        return "its profile is not active"
    if not has_container(service):
        return "a provider supplies it"
    for other in services.values():
        needed = other.get("depends_on")
        condition = needed.get(name, {}).get("condition") if isinstance(needed, Mapping) else None
        if condition == "service_completed_successfully":
            return "another service waits for its end"
    if _runs_sentinel(service):
        return _SENTINEL
    if _is_peer(name, services):
        return ""
    program, *words = program_of(service) or ("",)
    if not service.get("entrypoint"):  # The first word may be a subcommand of the image's.
        words += _last_command(service)[:1]
    for reason, subcommands in _TASKS.items():
        if {*words} & {*subcommands.split()}:
            return reason
    has_port = service.get("ports") or service.get("expose")
    return "it is a client" if _CLIENT_PROGRAM.fullmatch(program) and not has_port else ""


def _runs_sentinel(service: Mapping[str, Any]) -> bool:
    """Whether the command or its script starts a Sentinel, or the image or build is one."""
    program = next(iter(program_of(service)), "")
    words = _last_command(service)
    has_script = any(word.endswith(".sh") and "sentinel" in word for word in words)
    if program.endswith("-sentinel") or "--sentinel" in words or has_script:
        return True
    if program or not _SENTINEL_SOURCE.search(source_of(service)):
        return False
    recipe = _dockerfile_of_project(service)
    return recipe is None or bool(_SENTINEL_RECIPE.search(recipe))


def _dockerfile_of_project(service: Mapping[str, Any]) -> str | None:
    """The Dockerfile if a service builds the whole project, whose folder may have any name."""
    build = service.get("build") or {}
    build = {"context": build} if isinstance(build, str) else build
    folder = Path(build.get("context", ""))
    others = {**service, "build": {**build, "context": ""}}
    with suppress(OSError):
        if not _SENTINEL_SOURCE.search(source_of(others)) and any(folder.glob("*compose*.y*ml")):
            file = folder / build.get("dockerfile", "Dockerfile")
            return str(build.get("dockerfile_inline") or file.read_text("utf-8", "replace"))
    return None


def _is_peer(name: str, services: Services) -> bool:
    """Whether another service with the same image has this one's address among its settings."""
    service = services[name]
    addresses = {name, service.get("hostname"), service.get("container_name")}
    return any(
        other is not service
        and source_of(other) == source_of(service)
        and not addresses.isdisjoint(_words_of_settings(other))
        for other in services.values()
    )


def _words_of_settings(service: Mapping[str, Any]) -> set[str]:
    """The words in a service's command and variables, among which are the names of its peers."""
    variables = service.get("environment") or {}
    values = variables.values() if isinstance(variables, Mapping) else variables
    return {*re.findall(r"[\w-]+", " ".join([_script(service), *map(str, values)]))}


def _other_programs(names: list[str], services: Services) -> dict[str, str]:
    """The services that run another program than most services with their image, with the reason.

    The first node often has a command of its own. It is recognized because the others depend on it
    or have its address, or because it runs the image's own program.
    """
    programs = {name: program_of(services[name]) for name in names}
    usual, count = (Counter(programs.values()).most_common(1) or [((), 0)])[0]
    most = [name for name in names if programs[name] == usual]
    if count < 2 or 2 * count <= len(names):
        return {}
    found = {}
    for name in names:
        service = services[name]
        is_needed = any(name in (services[other].get("depends_on") or ()) for other in most)
        is_first = is_needed or _is_peer(name, services) or not programs[name]
        is_numbered = any(words_in(name) == words_in(other) for other in most)
        starts_usual = usual and {*usual} <= {*re.split(r"[\s/'\";&|]", _script(service))}
        if not (name in most or is_first or is_numbered or starts_usual):
            found[name] = "it runs another program"
    return found


def words_in(name: str) -> set[str]:
    """The words of a name, without numbers and single letters."""
    return set(re.findall(r"[a-z]{2,}", name.lower()))


def _script(service: Mapping[str, Any]) -> str:
    """A service's entry point and command, as one text."""
    parts = (service.get("entrypoint") or (), service.get("command") or ())
    return " ".join(it if isinstance(it, str) else " ".join(map(str, it)) for it in parts)


def _last_command(service: Mapping[str, Any]) -> list[str]:
    """The words of a service's command. If it is a shell script, those of its last command."""
    text = _script(service).replace("\\\n", " ")
    commands = re.split(r"(?<!>)[;&\n]", text) if re.search(r"sh -\w*c", text) else [text]
    found = [words for it in commands if (words := re.findall(r"[^\s'\"]+", it))]
    return found[-1] if found else []


def program_of(service: Mapping[str, Any]) -> tuple[str, ...]:
    """The program that a service runs, and its subcommand. Empty for the image's own program."""
    words = _last_command(service)
    if words and words[0].startswith("-"):
        return ()
    names = (it.rpartition("/")[2] for it in words)
    for at, name in enumerate(names):
        if not (_WRAPPER.fullmatch(name) or name.startswith("-") or "=" in name):
            following = words[at + 1 : at + 2]
            is_subcommand = following and re.fullmatch(r"[a-z]{3,}", following[0])
            return (name, *following) if is_subcommand else (name,)
    return ()
