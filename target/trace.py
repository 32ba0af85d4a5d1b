"""Writes the node's trace: internal events, one line of JSON each (docs/trace-format.md).

The lines are in the order of the events, so a crash can only cut off the last one. Their times are
the host's CLOCK_MONOTONIC, so the lines of several nodes on one host can be put in order.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from functools import cache
from typing import Any, TextIO, TypeAlias
from zlib import crc32

from harness.target.events import (
    Acknowledged,
    Answer,
    Applied,
    Change,
    Committed,
    Compact,
    Configured,
    Forward,
    ForwardReply,
    PeerMessage,
    RoleChanged,
    Transfer,
)
from harness.target.node import Boot
from harness.target.raft.membership import Configuration
from harness.target.raft.messages import (
    COMMAND,
    Append,
    AppendReply,
    Entry,
    InstallSnapshot,
    ReadReply,
    ReadRequest,
    RequestVote,
    SnapshotReply,
    TimeoutNow,
    VoteReply,
    checksums,
    runs,
)
from harness.target.raft.ready import Save
from harness.target.requests import NOT_LEADER, encode

Traced: TypeAlias = Acknowledged | Applied | Committed | Configured | RoleChanged
Operated: TypeAlias = Transfer | Change | Compact

_FLAG = ("false", "true")
_FIELDS: dict[type, Callable[[Any], str]] = {
    Append: lambda it: (
        f'"append","term":{it.term},"prev":{it.prev_index},"prev_term":{it.prev_term},'
        f'"entries":{len(it.entries)},"commit":{it.commit},"round":{it.round},'
        f'"content":{_content(it.entries) if it.entries else 0}'
    ),
    AppendReply: lambda it: (
        f'"append-ok","term":{it.term},"index":{it.match},"round":{it.round}'
        if it.ok
        else f'"append-no","term":{it.term},"prev":{it.prev},"index":{it.match}'
    ),
    RequestVote: lambda it: (
        f'"vote","term":{it.term},"last":{it.last_index},"last_term":{it.last_term},'
        f'"pre":{_FLAG[it.pre]},"transfer":{_FLAG[it.transfer]}'
    ),
    VoteReply: lambda it: (
        f'"vote-{"ok" if it.granted else "no"}","term":{it.term},"pre":{_FLAG[it.pre]}'
    ),
    InstallSnapshot: lambda it: (
        f'"snapshot","term":{it.term},"index":{it.index},"last_term":{it.snapshot_term},'
        f'"offset":{it.offset},"bytes":{len(it.data)},"done":{_FLAG[it.done]},'
        f'"content":{crc32(it.config, crc32(it.data))}'
    ),
    SnapshotReply: lambda it: (
        f'"snapshot-ok","term":{it.term},"index":{it.index},"offset":{it.offset}'
    ),
    TimeoutNow: lambda it: f'"transfer","term":{it.term}',
    ReadRequest: lambda it: f'"read","id":{it.context}',
    ReadReply: lambda it: f'"read-ok","id":{it.context},"index":{it.index}',
    Forward: lambda it: f'"forward","id":{it.ref},"sum":"{crc32(it.command, COMMAND):08x}"',
    ForwardReply: lambda it: (
        f'"forward-ok","id":{it.ref},"content":{crc32(it.answer)}'
        + ',"refused":true' * (it.answer == _REFUSED)
    ),
}
"""The type of a message → a function that returns its kind and fields as JSON."""

_REFUSED: bytes = encode(NOT_LEADER)
_names = cache(json.dumps)


def _content(entries: Sequence[Entry]) -> int:
    return sum([crc32(it.data, it.kind) + it.index * it.term for it in entries])


class Trace:
    """The trace of one node."""

    def __init__(self, file: TextIO, node: str, now_ns: Callable[[], int]) -> None:
        """``now_ns`` returns the true time. The node's own clocks may be wrong."""
        self._file = file
        self._node = json.dumps(node)
        self._now_ns = now_ns
        self._message = f',"node":{self._node},"e":"message",'

    def _line(self, kind: str, fields: str) -> None:
        line = f'{{"t":{self._now_ns()},"node":{self._node},"e":"{kind}",{fields}}}\n'
        self._file.write(line)

    def boot(
        self, boot: Boot, fingerprint: int, bugs: Sequence[str], config: Configuration
    ) -> None:
        """Writes what was on disk at the start, before the node answers anything."""
        fields = {
            "version": 2,
            "identity": boot.identity,
            "term": boot.hard.term,
            "vote": boot.hard.vote,
            "log": runs(boot.entries),
            "sums": checksums(boot.entries),
            "snapshot": [boot.snapshot.index, boot.snapshot.term],
            "state": f"{fingerprint:016x}",
            "config": [config.index, list(config.voters)],
            "bugs": list(bugs),
        }
        self._line("boot", json.dumps(fields)[1:-1])

    def saved(self, save: Save) -> None:
        """Adds a line to the trace: this save is durable."""
        if save.snapshot is not None:
            self._line("snapshot", f'"index":{save.snapshot.index},"term":{save.snapshot.term}')
            if save.reset:  # a snapshot replaced the whole log
                self._line("durable", f'"from":{save.snapshot.index + 1},"log":[],"sums":""')
        if save.hard is not None:
            vote = json.dumps(save.hard.vote)
            self._line("vote", f'"term":{save.hard.term},"vote":{vote}')
        if save.entries:  # the entries replaced everything from the first one on
            shown = ",".join([f"[{one},{last},{term}]" for one, last, term in runs(save.entries)])
            log = f'"log":[{shown}],"sums":"{checksums(save.entries)}"'
            self._line("durable", f'"from":{save.entries[0].index},{log}')

    def happened(self, effect: Traced) -> None:
        """Writes an effect. An acknowledgement is written just before the client gets it."""
        match effect:
            case Committed(index, term):
                self._line("commit", f'"index":{index},"term":{term}')
            case Applied(index, term, states):
                shown = ",".join([f'[{at},"{fingerprint:016x}"]' for at, fingerprint in states])
                self._line("apply", f'"index":{index},"term":{term},"states":[{shown}]')
            case Acknowledged(index, term, session, seq):
                who = f'"client":{json.dumps(session)},"seq":{json.dumps(seq)}'
                self._line("ack", f'"index":{index},"term":{term},{who}')
            case RoleChanged(role, term):
                self._line("role", f'"role":"{role}","term":{term}')
            case Configured(index, voters):
                self._line("config", f'"index":{index},"voters":{json.dumps(voters)}')

    def operated(self, event: Operated, result: str | None = None) -> None:
        """Writes an operator's request, or its ``result``."""
        match event:
            case Transfer():
                request, about = "transfer", event.to
            case Change():
                request, about = event.action, event.node
            case Compact():
                request, about = "compact", ""
        fields = {"request": request, "about": about, "result": result}
        self._line("operator", json.dumps(fields)[1:-1])

    def parts(self, index: int, parts: Mapping[str, tuple[int, int]]) -> None:
        """Writes the parts of the state that a snapshot was taken from, or has restored."""
        shown = ",".join(f'["{name}",{count},"{it:x}"]' for name, (count, it) in parts.items())
        self._line("parts", f'"index":{index},"parts":[{shown}]')

    def changed(self, operation: str, name: str, size: int) -> None:
        """Writes a change of a file. The names of the node's files need no escaping."""
        self._line("file", f'"op":"{operation}","name":"{name}","size":{size}')

    def sent(self, to: tuple[str, ...], message: PeerMessage) -> None:
        """Writes a message just before it is sent."""
        if fields := _FIELDS.get(type(message)):
            rest = f'"to":{_names(to)},"kind":{fields(message)}'
            self._file.write(f'{{"t":{self._now_ns()}{self._message}{rest}}}\n')

    def received(self, sender: str, message: PeerMessage) -> None:
        """Writes a message just before the node handles it."""
        if fields := _FIELDS.get(type(message)):
            rest = f'"from":{_names(sender)},"kind":{fields(message)}'
            self._file.write(f'{{"t":{self._now_ns()}{self._message}{rest}}}\n')

    def answered(self, command: bytes, answer: Answer) -> None:
        """Writes the answer to a write of one of this node's clients."""
        self._line(
            "message",
            f'"to":[],"kind":"answer","sum":"{crc32(command, COMMAND):08x}",'
            f'"index":{answer.index or 0},"error":{_names(answer.error)},'
            f'"definite":{_FLAG[answer.definite]}',
        )

    def close(self) -> None:
        """Closes the file."""
        self._file.close()
