"""The replicated state machine: typed values by key, and the clients' sessions.

It is deterministic. The same entries in the same order give the same state and the same answers on
every node. A command is a JSON array ``[op, key, argument, session, seq]``:

=========== ======================= ========================================================
op          argument                answer
=========== ======================= ========================================================
write       the new value           null
cas         [expected, new]         null, or the error ``mismatch``
append      the element             null
add         the element of a set    null
increment   the number to add       the new value
next        null                    the new value, which is the old one plus 1
enqueue     the element             null
dequeue     null                    the oldest element, which is removed; null if there is none
acquire     null                    a token greater than all before; ``mismatch`` if it is held
release     the holder's token      null, or ``mismatch`` if it is not held with this token
txn         [[op, key, argument],…] null, or the first error; then no step is done
=========== ======================= ========================================================

The first write of a key decides its type: register, list, set, counter, queue or lock. A key that
was never written reads as null.

A transaction (``txn``) may change a key several times only if all these steps are writes, or all
are appends. It can also contain the following conditions. They refer to the state before the
transaction, and fail with ``mismatch``.

=========== ======================= ========================================================
op          argument                condition
=========== ======================= ========================================================
at_least    a number                The counter is at least this number.
equals      a value                 A read of the key would return this value.
held_by     [number, [key, …]]      Exactly these registers hold the number. The key is unused.
=========== ======================= ========================================================

A session sends one request at a time, with increasing numbers. A request with the same number as
the last one is a repetition. It is not applied again, and gets the same answer (dissertation,
section 6.3).
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping
from zlib import crc32

from harness.target.limits import Limits
from harness.target.raft.record import record

TYPES = {
    "write": "register",
    "cas": "register",
    "append": "list",
    "add": "set",
    "increment": "counter",
    "next": "counter",
    "at_least": "counter",
    "enqueue": "queue",
    "dequeue": "queue",
    "acquire": "lock",
    "release": "lock",
}
"""The type that a key must have for each operation."""

UNCONDITIONAL = frozenset({"write", "append", "add", "increment", "enqueue"})
"""Operations that succeed with every value of the key. Clients can ignore what they return."""

_COMPARISONS = ("equals", "held_by")
_COLLECTIONS = ("list", "set", "queue")
_EMPTY: Mapping[str, object] = {"register": None, "counter": 0, "lock": (False, 0)}

_MASK = (1 << 64) - 1

_decode = json.JSONDecoder().raw_decode
_encode = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False).encode


def command(
    op: str, key: str, argument: object, session: str | None = None, seq: int | None = None
) -> bytes:
    """Encodes a command for a log entry."""
    return _encode([op, key, argument, session, seq]).encode()


@record
class Result:
    """The result of a command.

    ``index`` and ``term`` are those of the entry that took effect. If the command repeats an
    earlier one, they are those of the earlier entry.

    A command with an error has changed nothing, except if the error is ``superseded``. This error
    means that the session has already sent a later request. The old request may have taken effect
    earlier, but its result is not stored any more.
    """

    index: int
    term: int
    session: str | None
    seq: int | None
    value: object = None
    error: str | None = None


class StateMachine:
    """The values of all keys, and all sessions."""

    def __init__(self, bugs: frozenset[str] = frozenset(), limits: Limits | None = None) -> None:
        self._bugs, self._limits = bugs, limits or Limits()
        self._types: dict[str, str] = {}
        self._values: dict[str, object] = {}
        self._set_elements: dict[str, dict[str, None]] = {}
        self._removed: dict[str, int] = {}
        self._holders: dict[int, set[str]] = {}
        """Whole number → the registers that hold it."""
        self._sessions: dict[str, Result] = {}
        self._key_hashes: dict[str, int] = {}
        self._session_hashes: dict[str, int] = {}
        self.fingerprint = 0
        """The sum, modulo 2**64, of hashes of everything in the state. Nodes that applied the same
        entries have the same one. Every change updates it, and the cost does not grow with the
        state."""

    def apply(self, index: int, term: int, data: bytes) -> Result:
        """Applies a committed command."""
        (op, key, argument, session, seq), _ = _decode(data.decode())
        if session is not None and "retry-applied-twice" not in self._bugs:
            last = self._sessions.get(session)
            if last is not None and last.seq is not None:
                if seq == last.seq:
                    return last
                if seq < last.seq:
                    return Result(index, term, session, seq, error="superseded")
        value, error = self._execute(op, key, argument)
        result = Result(index, term, session, seq, value, error)
        if session is not None:
            self._sessions.pop(session, None)
            self._remember(session, result)
            if len(self._sessions) > self._limits.sessions:
                self._limits.note_reached("sessions")
                oldest = next(iter(self._sessions))
                del self._sessions[oldest]
                self.fingerprint = (self.fingerprint - self._session_hashes.pop(oldest)) & _MASK
        return result

    def parts(self) -> dict[str, tuple[int, int]]:
        """The number of items and a hash for each part, which show where two states differ."""
        sessions = sum(self._session_hashes.values()) & _MASK
        numbers = sum([it.seq for it in self._sessions.values() if type(it.seq) is int])
        counts: Counter[str] = Counter()
        for key, kind in self._types.items():
            counts[f"{kind}s"] += 1
            if isinstance(value := self._values[key], list) and kind in _COLLECTIONS:
                counts[f"elements in {kind}s"] += len(value)
        return {
            "keys": (len(self._types), (self.fingerprint - sessions) & _MASK),
            **{name: (count, 0) for name, count in counts.items()},
            "sessions": (len(self._sessions), sessions),
            "last request numbers": (len(self._sessions), numbers & _MASK),
        }

    def _remember(self, session: str, last: Result) -> None:
        self._sessions[session] = last
        text = f"{session!a}{last.seq}@{last.index}{last.value!a}{last.error}"
        self._replace_hash(self._session_hashes, session, text)

    def _replace_hash(self, part: dict[str, int], name: str, text: str) -> None:
        """Updates the fingerprint after a key or a session has changed.

        ``part`` has the hash of each key, or of each session. The hash of ``text`` replaces the one
        of ``name``.
        """
        hashed = _hash(text)
        self.fingerprint = (self.fingerprint + hashed - part.get(name, 0)) & _MASK
        part[name] = hashed

    def _append(self, key: str, elements: list[object], element: object) -> None:
        elements.append(element)
        hashed = self._element_hash(key, self._removed.get(key, 0) + len(elements), element)
        self.fingerprint = (self.fingerprint + hashed) & _MASK

    def _element_hash(self, key: str, place: int, element: object) -> int:
        """The hash of an element for the fingerprint.

        ``place`` is the element's number, counted from the first element that the key ever had.
        """
        return _hash(f"{self._types[key]}{key!a}{place}:{element!a}")

    def _dequeue(self, key: str, elements: list[object]) -> object:
        if not elements:
            return None
        self._set_removed(key, self._removed.get(key, 0) + 1)
        element = elements.pop(0)
        hashed = self._element_hash(key, self._removed[key], element)
        self.fingerprint = (self.fingerprint - hashed) & _MASK
        return element

    def _set_removed(self, key: str, number: int) -> None:
        """Sets the number of elements that were removed from a queue."""
        self._removed[key] = number
        self._replace_hash(self._key_hashes, key, f"queue{key!a}-{number}")

    def _execute(self, op: str, key: str, argument: object) -> tuple[object, str | None]:
        """Returns the answer and the error. With an error, nothing was changed."""
        if op == "txn":
            return None, self._transact(argument)
        if op == "at_least":
            return None, "unknown_operation"
        error = self._refusal(op, key, argument)
        return (None, error) if error else (self._perform(op, key, argument), None)

    def _transact(self, steps: object) -> str | None:
        """Does all steps, or returns an error and does none."""
        if not isinstance(steps, list) or not all(map(_is_step, steps)):
            return "bad_argument"
        comparisons = [step for step in steps if step[0] in _COMPARISONS]
        steps = [step for step in steps if step[0] not in _COMPARISONS]
        changed: dict[str, str] = {}
        for op, key, _ in (step for step in steps if step[0] != "at_least"):
            if key in changed and (changed[key] != op or op not in ("write", "append")):
                return "bad_argument"
            changed[key] = op
        for op, key, argument in steps:
            error = self._refusal(op, key, argument)
            if error is not None:
                return error
        if "commit-unchecked" in self._bugs:
            comparisons = []
        if "reads-unchecked" in self._bugs:
            comparisons = [step for step in comparisons if step[1] in changed]
        error = next(filter(None, (self._difference(*step) for step in comparisons)), None)
        if error is None or "no-rollback" in self._bugs:
            # Only writes and appends share a key, so the steps cannot make each other fail.
            for op, key, argument in steps:
                self._perform(op, key, argument)
        return error

    def _difference(self, op: str, key: str, argument: object) -> str | None:
        """The error of the condition ``equals`` or ``held_by``, or None if it holds."""
        match op, argument:
            case "equals", _:
                return None if json_equal(self._values.get(key), argument) else "mismatch"
            case _, [int(number), list(keys)]:
                holders = self._holding(number)
                if "predicate-unchecked" in self._bugs:
                    holders = [name for name in holders if name in keys]
                return None if holders == sorted(keys, key=str) else "mismatch"
        return "bad_argument"

    def _holding(self, number: int) -> list[str]:
        return sorted(self._holders.get(number, ()))

    def _refusal(self, op: str, key: str, argument: object) -> str | None:
        """The error that an operation would have in the current state, or None."""
        wanted = TYPES.get(op)
        if wanted is None:
            return "unknown_operation"
        if self._types.get(key, wanted) != wanted:
            return "wrong_type"
        if op in ("increment", "at_least", "release") and type(argument) is not int:
            return "bad_argument"
        value = self._values.get(key, _EMPTY.get(wanted))
        match op, argument, value:
            case "cas", [expected, _], _:
                return None if json_equal(value, expected) else "mismatch"
            case "cas", _, _:
                return "bad_argument"
            case "at_least", int(), int():
                return None if value >= argument else "mismatch"
            case "release", int(), (held, token):
                return None if held and token == argument else "mismatch"
            case "acquire", _, (True, _):
                return "mismatch"
        return None

    def _perform(self, op: str, key: str, argument: object) -> object:
        """Carries out an operation that :meth:`_refusal` has allowed. Returns its answer."""
        if op == "at_least" or (op == "dequeue" and key not in self._types):
            return None
        if key not in self._types:
            kind = self._types[key] = TYPES[op]
            self._values[key] = [] if kind in _COLLECTIONS else _EMPTY[kind]
        match op, self._values[key], argument:
            case "write", _, _:
                self._set(key, argument)
            case "cas", _, [_, new]:
                self._set(key, new)
            case (("append" | "enqueue"), list() as elements, _):
                if "element-once" in self._bugs and argument in elements:
                    return None
                self._append(key, elements, argument)
            case "add", list() as elements, _:
                known = self._set_elements.setdefault(key, {})
                name = _encode(argument)
                if name not in known:
                    known[name] = None
                    self._append(key, elements, argument)
            case "dequeue", list() as elements, _:
                return self._dequeue(key, elements)
            case "increment", int(value), int(delta):
                return self._set(key, value + delta)
            case "next", int(value), _:
                return self._set(key, value + 1)
            case "acquire", (_, int(token)), _:
                self._set(key, (True, token + 1))
                return token + 1
            case "release", (_, token), _:
                self._set(key, (False, token))
        return None

    def _set(self, key: str, value: object) -> object:
        if self._types[key] == "register":
            old = self._values.get(key)
            if type(old) is int:
                self._holders[old].remove(key)
                if not self._holders[old]:
                    del self._holders[old]
            if type(value) is int:
                self._holders.setdefault(value, set()).add(key)
        self._values[key] = value
        self._replace_hash(self._key_hashes, key, f"{self._types[key]}{key!a}={value!a}")
        return value

    def read(self, key: str | tuple[str | int, ...]) -> object:
        """The value of a key, or null if it was never written. The caller must not change it.

        With several keys, returns all values at one instant. For a number among them, the value is
        the sorted names of the registers that hold this number.
        """
        if isinstance(key, tuple):
            values = (
                self._values.get(it) if isinstance(it, str) else self._holding(it) for it in key
            )
            return [list(value) if isinstance(value, list) else value for value in values]
        return self._values.get(key)

    def dump(self) -> bytes:
        """The whole state as JSON, for :meth:`load`."""
        sessions = {} if "snapshot-drops-sessions" in self._bugs else self._sessions
        omits = "snapshot-omits-empty" in self._bugs
        state: dict[str, object] = {
            "keys": {
                key: [kind, self._values[key]]
                for key, kind in self._types.items()
                if self._values[key] or not omits
            },
            "sessions": [
                [name, last.index, last.term, last.seq, last.value, last.error]
                for name, last in sessions.items()
            ],
        }
        if self._removed:
            state["taken"] = {it: self._removed[it] for it in self._types if it in self._removed}
        return _encode(state).encode()

    @classmethod
    def load(
        cls, data: bytes, bugs: frozenset[str] = frozenset(), limits: Limits | None = None
    ) -> StateMachine:
        """A state machine from the output of :meth:`dump`. Without data it is empty."""
        loaded = cls(bugs, limits)
        if not data:
            return loaded
        state = json.loads(data)
        taken = state.get("taken", {})
        for key, (kind, value) in state["keys"].items():
            loaded._types[key] = kind
            if kind in _COLLECTIONS:
                elements: list[object] = []
                loaded._values[key] = elements
                if key in taken:
                    loaded._set_removed(key, taken[key])
                for element in value:
                    loaded._append(key, elements, element)
            else:
                loaded._set(key, tuple(value) if kind == "lock" else value)
            if kind == "set":
                loaded._set_elements[key] = dict.fromkeys(map(_encode, value))
        for name, index, term, seq, value, error in state["sessions"]:
            loaded._remember(name, Result(index, term, name, seq, value, error))
        return loaded


def _is_step(step: object) -> bool:
    match step:
        case [str(), str(), _]:
            return True
    return False


def _hash(text: str) -> int:
    """A hash that is the same in every process: the square of a CRC-32.

    The fingerprint of the state is a sum of these hashes. With plain CRCs, the sum might not change
    if two values were swapped, because CRCs are linear.
    """
    number = crc32(text.encode())
    return number * number


def json_equal(one: object, other: object) -> bool:
    """Whether two JSON values are equal. ``==`` is not enough, because True equals 1 in Python."""
    if type(one) is type(other) and type(one) in (int, str, type(None)):
        return one == other
    return one == other and _encode(one) == _encode(other)
