"""Gives each field of a file its role, such as ``process`` or ``result``.

``--map`` decides first. A defined format then has its own names, and a home-made file those of
:mod:`harness.histories.names`. Several fields share a role if no record has two of them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple, TypeAlias

from harness.columns.arrays import Numbers
from harness.columns.codes import FALSE, NIL, TRUE, compared
from harness.columns.lazy import np
from harness.core.util.depth import MAX_DEPTH
from harness.core.values import Value
from harness.histories import names
from harness.histories.meaning.steps import are_transactions
from harness.histories.meanings import IGNORE, OUTCOMES, Meanings, as_word
from harness.histories.names import Roles, named, plain_name
from harness.histories.syntax.records import MOST_FIELDS, Records
from harness.histories.syntax.tree import MAP, Tree, column_of, first_given

Columns: TypeAlias = dict[str, Numbers]

JEPSEN = ("process", "type", "f", "value", "key", "time", "index", "error", "node")
OWN = (*JEPSEN, "of", "position")
"""The fields of the defined formats."""
_SERVER = re.compile(r"^\w+://[^/]*|\?(?!.*\b(?:key|id|k)=).*")
"""Matches the parts of a URL that do not name an object."""
CALL_WORDS = frozenset({"invoke", "call", "start", "begin", "request", "invocation"})
"""The types of calls in home-made files."""


class Sign(NamedTuple):
    """A field that shows the outcome. ``is_mapped``: whether the user has given it this role."""

    role: str
    name: str
    codes: Numbers
    is_mapped: bool = False


def opened(tree: Tree, name: str, codes: Numbers) -> Columns:
    """The fields of the maps in a column, by their paths. Maps with too many names are data."""
    found: Columns = {}
    for inner, rows, values in tree.fields(codes):
        if len(found) == MOST_FIELDS:
            return {}
        found[f"{name}.{inner}"] = column_of(len(codes), rows, values)
    return found


def without_maps(tree: Tree, codes: Numbers) -> Numbers:
    """What remains of a column that was opened."""
    return np.where(tree.kinds(codes) == MAP, NIL, codes)


def leaves(tree: Tree, columns: Columns, depth: int = 3) -> Iterator[tuple[str, Numbers]]:
    """The fields of some columns. Those that hold maps are replaced by the fields within them."""
    for name, codes in columns.items():
        inner = opened(tree, name, codes) if depth else {}
        yield from leaves(tree, inner, depth - 1)
        yield name, without_maps(tree, codes) if inner else codes


def as_keys(tree: Tree, codes: Numbers) -> Numbers:
    """The values of a field as keys. An object has the same key at the address of each node."""

    def key(value: Value) -> Value:
        return _SERVER.sub("", value) if isinstance(value, str) and "://" in value else value

    return tree.changed(codes, key)


def is_given(codes: Numbers) -> bool:
    """Whether a column has any value."""
    return bool((codes != NIL).any())


def last_name(path: str) -> str:
    """The name of a field without those of the fields around it."""
    return path.rpartition(".")[2]


class Fields:
    """The columns of some records by their roles.

    Args:
        defined: the fields of the format. None for a home-made file.

    Attributes:
        is_own: whether the file has the project's own format, in which each line is an event.
        names: the name of each role's field in the file.
        signs: the fields that show the outcome, except the ``type`` and the ``error`` of an event.
        others: the fields without a role.
        parts_of_key: the further fields that form the key together with ``key``.
        mapped: the roles that the user has given to fields.
        has_request: whether an object of its own describes each call.
    """

    def __init__(
        self, records: Records, meanings: Meanings, defined: tuple[str, ...] | None
    ) -> None:
        self.records = records
        self.tree = records.tree
        self.meanings = meanings
        self.is_home_made = defined is None
        self.is_own = defined is OWN
        self.names: dict[str, str] = {}
        self.signs: list[Sign] = []
        self.mapped: set[str] = set()
        self.has_request = False
        self.are_events = True
        self._roles: Columns = {}
        self.parts_of_key: list[Numbers] = []
        self.others = self._take_mapped(dict(records.columns))
        if defined is not None:
            self.others = {
                name: codes
                for name, codes in self.others.items()
                if name not in defined or not self._take(name, name, codes)
            }
        else:
            self._take_usual()
        if "key" not in self and "key" in self.mapped:
            self._roles["key"] = self.parts_of_key.pop(0)

    def __contains__(self, role: str) -> bool:
        return role in self._roles

    def __getitem__(self, role: str) -> Numbers:
        """The column of a role. It is nil if there is no such field."""
        return self._roles.get(role, np.broadcast_to(NIL, len(self.records)))

    def _take(self, role: str, name: str, codes: Numbers) -> bool:
        """Gives a field a role, unless a record also has another field with this role."""
        if role in self._roles:
            if ((self._roles[role] != NIL) & (codes != NIL)).any():
                return False
            codes = first_given(self._roles[role], codes)
        self._roles[role] = codes
        self.names.setdefault(role, name)
        return True

    def _remove(self, role: str) -> tuple[str, Numbers]:
        return self.names.pop(role), self._roles.pop(role)

    def _take_mapped(self, columns: Columns) -> Columns:
        for name, meaning in self.meanings.given.items():
            codes = self._find(name := name.removeprefix(":"), columns, MAX_DEPTH)
            if codes is None:
                continue
            if meaning in OUTCOMES:
                if not np.isin(compared(codes), (NIL, *compared(np.array([FALSE, TRUE])))).all():
                    continue
                self.signs.append(
                    Sign("changed" if meaning == "ok" else meaning, name, codes, True)
                )
            elif name not in self.meanings.fields:
                continue
            elif meaning in ("status", "error"):
                self.signs.append(Sign(meaning, name, codes, is_mapped=True))
            elif meaning == "key":
                self.parts_of_key.append(as_keys(self.tree, codes))
            elif meaning != IGNORE and not self._take(meaning, name, codes):
                self._roles[meaning] = first_given(self._roles[meaning], codes)
            self.mapped.add(meaning)
            columns.pop(name, None)
        return columns

    def _find(self, name: str, columns: Columns, depth: int) -> Numbers | None:
        """The column of a field, also within another one. A name like ``reply.code`` is a path."""
        for path, codes in columns.items():
            if path == name or path.endswith(f".{name}"):
                return codes
        for path, codes in columns.items():
            inner = opened(self.tree, path, codes) if depth else {}
            if (found := self._find(name, inner, depth - 1)) is not None:
                return found
        return None

    def is_explained(self, path: str) -> bool:
        """Whether the user has said what a field within another one means."""
        flags = (sign.name for sign in self.signs if sign.is_mapped)
        return any(f".{path}".endswith(f".{name}") for name in (*self.meanings.fields, *flags))

    def _take_usual(self) -> None:
        self.are_events = self._has_calls() or not (
            "start" in self or named(self.others, names.OPERATION["start"])
        )
        self.others = self._assign(self.others, names.EVENT if self.are_events else names.OPERATION)
        if "type" not in self and self.are_events:
            self.others = self._assign(self.others, {"f": names.OPERATION["f"]})
        self._open_request()
        if "value" not in self:
            for name, codes in self.others.items():
                if are_transactions(self.tree, codes).any():
                    self._take("value", name, self.others.pop(name))
                    break
        for role in names.SIGNS:
            if role in self:
                self.signs.append(Sign(role, *self._remove(role)))

    def _has_calls(self) -> bool:
        """Whether a record with a function has the type of a call."""

        def is_call(word: object) -> bool:
            return as_word(word).lower() in CALL_WORDS or self.meanings.type_of(word) == "invoke"

        def columns(role: str) -> list[Numbers]:
            return [
                self[role],
                *map(self.others.__getitem__, named(self.others, names.EVENT[role])),
            ]

        has_call = first_given(*columns("f"), *columns("value")) != NIL
        return any(self.tree.where(types[has_call], is_call).any() for types in columns("type"))

    def _assign(self, columns: Columns, roles: Roles) -> Columns:
        """Gives some fields their roles. Returns the others."""
        left = {name: codes for name, codes in columns.items() if not self.is_explained(name)}
        for role, aliases in roles.items():
            paths = {
                last_name(path) if path not in self.records.columns else path: path for path in left
            }
            for name in named(paths, aliases):
                if self._take(role, paths[name], left[paths[name]]):
                    del left[paths[name]]
        return left

    def _open_request(self) -> None:
        """The function, the key and the value may be in an object such as ``input``."""
        containers = {self.names[role]: self[role] for role in ("value", "f") if role in self}
        containers |= {name: self.others[name] for name in named(self.others, names.REQUEST["f"])}
        for name, codes in containers.items():
            if not (inner := opened(self.tree, name, codes)) or not self._is_request(name, inner):
                continue
            for role in ("value", "f"):
                if self.names.get(role) == name:
                    self._take(role, name, without_maps(self.tree, self._remove(role)[1]))
            if "f" in self and not self.tree.are_texts(self["f"]).any():
                numbering, numbers = self._remove("f")
                self.others[numbering] = numbers
            self.others.pop(name, None)
            roles = {
                "sent_version" if role == "version" else role: aliases
                for role, aliases in names.REQUEST.items()
            }
            self.others |= self._assign(inner, roles)
            self.has_request = True
            return

    def _is_request(self, name: str, inner: Mapping[str, Numbers]) -> bool:
        """Whether an object describes a call, and is not a document that the call writes."""
        own = [*map(last_name, inner)]
        if named(own, names.REQUEST["f"]) and not self.tree.are_texts(self["f"]).any():
            return True
        if plain_name(name) not in names.REQUESTS.split() or not named(own, "key k value val v"):
            return False
        known = {field for aliases in names.REQUEST.values() for field in named(own, aliases)}
        is_read = self.tree.where(self["f"], lambda f: names.usual_name(str(f)) in names.FINDS)
        return len(known) == len(own) or any(is_given(codes[is_read]) for codes in inner.values())
