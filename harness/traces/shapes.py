"""The fields that each kind of line must have (docs/trace-format.md).

Nodes may also trace their messages. Either all nodes write all their messages, or no node writes
any. A message is an event with ``e`` = ``message`` and a ``kind``. Just before sending, the sender
writes the event with ``to``, a list of nodes. Just before handling the message, the receiver writes
it with ``from``, the sender's name. Both lines have the same other fields. A field ``content`` with
a checksum of the payload is optional. These are the kinds, with their fields:

- ``append`` (``term``; ``prev``; ``prev_term``; ``entries``, a count; ``commit``; ``round``):
  Entries after the index ``prev``, or a heartbeat. ``round`` counts the leader's broadcasts.
- ``append-ok`` (``term``; ``index``; ``round`` of the request): The follower has the leader's log
  up to ``index`` on disk.
- ``append-no`` (``term``; ``prev``; ``index``): The logs differ at ``prev``. ``index`` is the last
  entry up to which they can agree.
- ``vote`` (``term``; ``last``; ``last_term``; ``pre``; ``transfer``): A request for a vote or
  pre-vote (``pre``), with the candidate's last entry. ``transfer`` is true in a leadership
  transfer.
- ``vote-ok``, ``vote-no`` (``term``; ``pre``): The answer.
- ``snapshot`` (``term``; ``index``; ``last_term``; ``offset``; ``bytes``; ``done``): A piece of the
  snapshot up to ``index``.
- ``snapshot-ok`` (``term``; ``index``; ``offset``): A request for the piece at ``offset``.
- ``transfer`` (``term``): The leader asks a follower to start an election.
- ``read``, ``read-ok`` (``id``; the answer also has ``index``): A follower asks the leader which
  index it must apply before a read.
- ``forward``, ``forward-ok`` (``id``; the request also has ``sum``, the checksum that its entry
  will have; the answer can have ``refused``, true if the write may be sent again): A write that a
  follower passes to the leader, and the answer.
- ``answer`` (``sum``; ``index`` of the entry, or 0; ``error`` or null; ``definite``, true if the
  write can never take effect): The answer to a client's write. ``to`` is empty.

A node may also trace each change to its durable files, which shows why data is lost or why a server
does not start. It writes an event with ``e`` = ``file`` just after the change. If it repairs its
files when it starts, it writes ``boot`` before these events. They have these fields:

- ``op``: ``append``, ``sync``, ``truncate``, ``remove``, or ``create`` for a file created
  atomically and durably.
- ``name``: the file's name, as in the server's error messages.
- ``size``: the file's size after the change, in bytes.

Version 1 of the format lacks ``sums``, ``state``, ``states``, ``config`` and ``identity``. It
leaves the checks ``log-matching`` and ``state-machine-safety`` undecided.

These events are optional too:

- ``parts`` (``index``; ``parts`` = ``[[name, number of items, hash], …]``): Written when a snapshot
  is taken or loaded. If a snapshot is wrong, the report can then name the part of the state that it
  lacks, such as client sessions.
- ``operator`` (``request`` = ``transfer``, ``learner``, ``promote``, ``remove`` or ``compact``;
  ``about``, a node's name; ``result``): Written when an operator's request arrives, with ``result``
  null. Written again at the answer, with ``ok`` or the error as the result.

These cases in a trace are not violations:

- A node has an uncommitted entry at the index of a committed one, or the leader of an older term
  lacks a committed entry.
- After a restart, the commit index and the applied index begin at the snapshot again, or the node
  has forgotten a term that it had only heard of.
- A node restarts without entries that ``disk:torn`` or ``disk:truncate`` removed.
- A node boots with another ``identity`` and less data. It has lost its disk, so it counts as a new
  node.

The check ``pre-vote`` finds candidates of whose terms no majority has learned. This suggests that
nodes skip the pre-vote. The data is safe, but such nodes force an election when they reconnect.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from typing import Any, Literal, TypeAlias

import msgspec

Fields: TypeAlias = Mapping[str, Any]
"""The content of a line."""

Run: TypeAlias = tuple[int, int, int]
"""Consecutive entries of one term: (first index, last index, term)."""

_PLACE = {"index": int, "term": int}
_VOTE = {"term": int, "vote": str | None}
_LOG = {"log": list[Run], "sums?": str | None}
_BOOT = {"snapshot": tuple[int, int], "config?": tuple[int, list[str]], "identity?": int}
_CHANGE = Literal["append", "sync", "truncate", "remove", "create"]

EVENTS: Mapping[str, Fields] = {
    "boot": {"version": Literal[1, 2], **_VOTE, **_LOG, **_BOOT},
    "role": {"role": str, "term": int},
    "vote": _VOTE,
    "durable": {"from": int, **_LOG},
    "snapshot": _PLACE,
    "config": {"index": int, "voters": list[str]},
    "commit": _PLACE,
    "apply": {"index": int, "states?": list[tuple[int, Any]]},
    "ack": _PLACE,
    "parts": {"index": int, "parts": list[tuple[str, int, str | int]]},
    "operator": {"request": str, "about": str | None, "result": str | None},
    "file": {"op": _CHANGE, "name": str, "size": int},
}
"""The types of the fields of each event. A field with a question mark may be missing."""

OPTIONAL = ("message", "file", "parts", "operator")
"""The events that the checks of the invariants do not need."""

MESSAGES: Mapping[str, Fields] = {
    "append": dict.fromkeys(("term", "prev", "prev_term", "entries", "commit", "round"), int),
    "append-ok": {**_PLACE, "round": int},
    "append-no": {**_PLACE, "prev": int},
    "vote": {"term": int, "last": int, "last_term": int, "pre": bool, "transfer": bool},
    "vote-ok": {"term": int, "pre": bool},
    "vote-no": {"term": int, "pre": bool},
    "snapshot": {**_PLACE, "last_term": int, "offset": int, "bytes": int, "done": bool},
    "snapshot-ok": {**_PLACE, "offset": int},
    "transfer": {"term": int},
    "read": {"id": int | str},
    "read-ok": {"id": int | str, "index": int},
    "forward": {"id": int | str, "sum": str},
    "forward-ok": {"id": int | str, "refused?": bool},
    "answer": {"sum": str, "index": int, "error": str | None, "definite": bool},
}
"""The types of the fields of each kind of message."""

BETWEEN_NODES = MESSAGES.keys() - {"answer"}
"""The kinds of messages whose sender and receivers are nodes of the run."""

_ANY_MESSAGE = {"term?": int, "index?": int, "last?": int, "id?": int | str, "content?": int | str}


def flaw_of(line: Fields) -> str:
    """What is wrong with the fields of a line. Empty if they are right, or its event is unknown."""
    e = line["e"]
    shape = _message(str(line.get("kind")), "to" in line) if e == "message" else _event(e)
    try:
        msgspec.convert(line, shape)
    except msgspec.ValidationError as error:
        return str(error)
    return ""


@cache
def _event(name: str) -> type[msgspec.Struct]:
    return _struct(EVENTS.get(name, {}))


@cache
def _message(kind: str, is_sent: bool) -> type[msgspec.Struct]:
    peers: Fields = {"to": list[str], "from?": str} if is_sent else {"from": str}
    return _struct({"kind": str, **peers, **_ANY_MESSAGE, **MESSAGES.get(kind, {})})


def _struct(types: Fields) -> type[msgspec.Struct]:
    fields = [
        (name.removesuffix("?"), kind, None if name.endswith("?") else msgspec.NODEFAULT)
        for name, kind in types.items()
    ]
    return msgspec.defstruct("Line", fields, kw_only=True, gc=False)
