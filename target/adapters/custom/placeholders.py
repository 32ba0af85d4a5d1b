"""The placeholders in the command of a server.

``{node}`` is the node's name, and ``{address}`` its address. ``{index}`` is its number from 1, and
``{index0}`` from 0. ``{home}`` is the node's own folder, and ``{data}`` a folder in it for data
that must not be lost. ``{shared}`` is one folder for all nodes.

``{peers:7000}`` lists the other nodes as ``address:7000,address:7000``, and ``{nodes:7000}`` lists
all nodes. Instead of the port, you can give the text for each node. For example,
``{nodes:{node}=http://{address}:2380}`` becomes
``n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380``. With three dots, as in
``{peers...:--join {address}}``, each node gets its own arguments.

In the command of a service, these placeholders mean its own nodes. ``{db:5432}`` lists the nodes of
the service ``db``, and ``{db}`` is the address of the first one.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence

from harness.core.cluster import Place
from harness.core.cluster.services import Service
from harness.core.errors import UsageError

OF_A_NODE = ("node", "index", "index0", "address", "home", "data", "shared")
LISTS = ("peers", "nodes")
SPREAD = "..."
_GAP = "\0"
"""Stands between the arguments while they are one text. No argument can contain it."""
_NAME = r"\{(?P<name>[\w-]+)\}"
_UNKNOWN = r"(?<!\$)\{(?:[a-z]+(?::[^}\0]*)?|[a-z][\w-]*\.\.\.(?::[^}]*)?)\}"
"""Other braces belong to the program, such as those of JSON, of ``${name}`` and of ``{1...4}``."""


def fill(words: Sequence[str], place: Place, services: Collection[Service] = ()) -> tuple[str, ...]:
    """Replaces the placeholders in one pass, so that a value is never taken for a placeholder.

    Raises:
        UsageError: a placeholder is unknown, or cannot give separate arguments.
    """
    groups = {service.name: service.nodes for service in services}
    own = next((nodes for nodes in groups.values() if place.node in nodes), (*place.addresses,))
    lists = {**groups, "nodes": own, "peers": [node for node in own if node != place.node]}
    firsts = {name: place.addresses[members[0]] for name, members in groups.items()}
    values = {
        node: {**_values(place, node, number), **firsts}
        for nodes in (own, *groups.values())
        for number, node in enumerate(nodes)
    }
    names = "|".join(lists)
    pattern = (
        rf"(?P<gap>\0)?\{{(?P<spread>{names})\.\.\.:(?P<each>(?:[^{{}}]|\{{[^{{}}]*\}})+)\}}"
        rf"|\{{(?P<list>{names}):(?P<item>(?:[^{{}}\0]|\{{[^{{}}\0]*\}})+)\}}|{_NAME}|{_UNKNOWN}"
    )

    def items(name: str, text: str) -> list[str]:
        text = f"{{address}}:{text}" if text.isdigit() else text
        return [
            re.sub(f"{_NAME}|{_UNKNOWN}", lambda match: _value(match, values[node]), text)  # noqa: B023
            for node in lists[name]
        ]

    def replaced(match: re.Match[str]) -> str:
        if match["spread"]:
            return _spread(match, items(match["spread"], match["each"]))
        if match["list"]:
            return ",".join(items(match["list"], match["item"]))
        return _value(match, values[place.node])

    if any(_GAP in word for word in words):
        raise UsageError("A command cannot contain the character NUL.")
    text = "".join(_GAP + word for word in words)
    return tuple(re.sub(pattern, replaced, text).split(_GAP)[1:])


def _values(place: Place, node: str, number: int) -> dict[str, str]:
    home = place.home if node == place.node else place.homes.get(node, place.home)
    values = node, str(number + 1), str(number), place.addresses[node], home, f"{home}/data"
    return dict(zip(OF_A_NODE, (*values, place.shared), strict=True))


def _value(match: re.Match[str], values: Mapping[str, str]) -> str:
    if match["name"] == "shared":
        if match.string.endswith("$", 0, match.start()):  # It is a variable of a script.
            return match[0]
        if not values["shared"]:
            raise UsageError(
                "These nodes have no {shared}. It needs --runtime netns, docker or vm."
            )
    if match["name"] in values:
        return values[match["name"]]
    if re.compile(_UNKNOWN).match(match.string, match.start()):
        shown = match[0].replace(_GAP, " ")
        raise UsageError(f"unknown placeholder {shown} (there are: {listed(values)})")
    return match[0]


def listed(names: Collection[str]) -> str:
    """The placeholders with these names, and the lists."""
    lists = (f"{name}{dots}:PORT" for dots in ("", SPREAD) for name in LISTS)
    return ", ".join(f"{{{name}}}" for name in (*names, *lists))


def _spread(match: re.Match[str], items: list[str]) -> str:
    """Gives each item its own arguments. In a script, spaces separate them."""
    gap = match["gap"] or ""
    before = "" if gap else match.string[: match.start()].rpartition(_GAP)[2]
    after = match.string[match.end() :].partition(_GAP)[0]
    if not (before or after):
        return "".join(_GAP + item for item in items)
    if re.search(r"\s", before + after):
        return gap + " ".join(items)
    each = f"{{address}}:{match['each']}" if match["each"].isdigit() else match["each"]
    whole = f"{{{match['spread']}{SPREAD}:{before}{each}{after}}}".replace(_GAP, " ")
    raise UsageError(f"A list with three dots must be a whole argument. Write {whole}.")
