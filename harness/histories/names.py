"""The usual names of fields and functions in home-made files.

For example, ``clientId``, ``client_id`` and ``worker`` have the *role* ``process``, and
``startedAt`` has the role ``start``.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Any, TypeAlias, TypeGuard

from harness.core.operations import BLIND, built_in
from harness.core.values import Value
from harness.histories.meanings import Meanings

Roles: TypeAlias = Mapping[str, str]
"""The names for each role, the most usual one first. If several roles have a name, the first one
gets it. A name is in lower case and without blanks. An ``@`` at its end stands for a word that
means a time, as in ``start_time`` and ``startedAt``."""

_UNIT = re.compile(r"[num]?s|sec|(nano|milli)?seconds|nanos|micros|millis")
_MOMENT = frozenset(["time", "at", "ts", "timestamp", "t"])
_CLOCK = _MOMENT | {"stamp", "when", "now", "date", "clock", "wall", "mono", "monotonic", "event"}
_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+|\d+")

_PROCESS = (
    "process client worker thread session connection conn goroutine caller proc pid tid user p"
)
_FUNCTION = "f op operation func function fn method command cmd action"
REQUESTS = "argument arg args input request params"
"""The names of fields that hold what a client sent, and never what it received."""
_START = (
    "start start@ begin begin@ started started@ began began@ invoke invoke@ invoked invoked@ "
    "called@ call@ request@ sent@ call"
)
_END = (
    "end end@ ended ended@ finish finish@ finished finished@ complete complete@ completed "
    "completed@ returned@ return@ response@ received@ stop stop@ done@ return"
)
VERSIONS: Roles = {
    "version": "modrevision modifyindex mzxid version revision etag resourceversion "
    "position ver rev",
    "expected_version": "expectedversion expectedrevision expectedetag ifmatch ifversion "
    "oldversion prevversion prevrevision previndex ifmodrevision",
    "absent": "ifnonematch ifabsent ifnotexists nx",
}
_ARGUMENTS: Roles = {
    "key": "key k",
    "expected": "old oldvalue expected expectedvalue prevvalue from",
    "new": "new newvalue desired to arg2",
    "value": f"value val v {REQUESTS} arg1 delta amount by data body payload",
}
_RESULT = (
    "result output response returned return returnvalue ret reply answer out readvalue got "
    "gotvalue returnedvalue resultvalue outputvalue observed observedvalue actual"
)
SIGNS: Roles = {
    "status": "status outcome type",
    "code": "statuscode httpstatus httpcode code",
    "exit": "exitcode exitstatus returncode rc errno",
    "ok": "ok success succeeded acked ack acknowledged committed acquired granted",
    "changed": "applied swapped rowsaffected affectedrows rowcount matchedcount modifiedcount",
    "timedout": "timedout timeout failed",
    "unknown": "unknown",
    "exists": "exists found",
    "error": "error err exception reason errormessage errormsg errmsg errortype errorcode",
}
"""The fields that show the outcome of an operation."""
_OTHERS: Roles = {
    "node": "node server host replica endpoint",
    "scope": "bucket table collection namespace field column queue topic bucketname tablename",
    "token": "fence token fencetoken fencingtoken locktoken",
}

REQUEST: Roles = {
    "process": _PROCESS,
    "f": f"{_FUNCTION} call optype opname kind type",
    **_ARGUMENTS,
    **VERSIONS,
    **_OTHERS,
}
"""The fields in an object that describes a call."""
ANSWER: Roles = {
    "tag": "type kind",
    "result": f"value val v {_RESULT} data body payload",
    **SIGNS,
    "version": VERSIONS["version"],
    "token": _OTHERS["token"],
}
"""The fields in an object that describes an answer."""
OPERATION: Roles = {
    "start": _START,
    "end": _END,
    **REQUEST,
    "result": _RESULT,
    **SIGNS,
}
EVENT: Roles = {
    "process": _PROCESS,
    "type": "type event phase stage kind",
    "f": _FUNCTION,
    "time": "time timestamp ts at",
    "index": "index",
    **_ARGUMENTS,
    "result": _RESULT,
    **SIGNS,
    **VERSIONS,
    **_OTHERS,
}
_UNIMPORTANT = re.compile(r"(latency|duration|elapsed|took|time|timestamp|ts|level|logger|of)@?")
_EXPIRY = re.compile(r"ttl\w*|expires?(in|after)?@?|expiry@?|expiration@?|exptime|exp@|ex|px")


def words_of(name: str) -> list[str]:
    """The words and numbers in a name or a message, in lower case."""
    return [word.lower() for word in _WORD.findall(name)]


@lru_cache(maxsize=10_000)
def plain_name(name: str) -> str:
    """The form of a name in :data:`Roles`: ``client`` for ``Client ID`` and ``clientId``."""
    words = words_of(name)
    words = [word for word in words if not _UNIT.fullmatch(word)] or words
    if len(words) > 1:
        words = [word for word in words if word != "id"]
    moment = len(words) > 1 and not _MOMENT.isdisjoint(words)
    kept = [word for word in words if not (moment and word in _MOMENT)]
    return "".join(kept) + "@" * moment


def named(names: Iterable[str], aliases: str) -> list[str]:
    """Those of some names that are among the aliases of a role, the most usual one first."""
    ranks = {alias: rank for rank, alias in enumerate(aliases.split())}
    found = (name for name in names if plain_name(name) in ranks)
    return sorted(found, key=lambda name: ranks[plain_name(name)])


def roles_of(names: Iterable[str], roles: Roles, meanings: Meanings) -> set[str]:
    """The roles that some names can have."""
    names = [*names]
    mapped = {meanings.fields[name] for name in names if name in meanings.fields}
    others = [name for name in names if name not in meanings.fields]
    return mapped | {role for role, aliases in roles.items() if named(others, aliases)}


def is_record(data: Mapping[str, Any], meanings: Meanings) -> bool:
    """Whether a JSON object is an event or an operation."""
    event, whole = roles_of(data, EVENT, meanings), roles_of(data, OPERATION, meanings)
    has_steps = any(isinstance(it, list) and it and isinstance(it[0], list) for it in data.values())
    is_event = "type" in event and not event.isdisjoint(("process", "value"))
    is_operation = "start" in whole and not whole.isdisjoint(("f", "value"))
    return is_event or is_operation or ("process" in whole and has_steps)


def is_unimportant(name: str) -> bool:
    """Whether the name of a field shows that it says nothing about the data."""
    return _UNIMPORTANT.fullmatch(plain_name(name.rpartition(".")[2])) is not None


def names_time(name: str) -> bool:
    """Whether a name consists of words for a time and its unit, like ``t_ns`` and ``wallClock``."""
    words = words_of(name)
    return bool(words) and all(word in _CLOCK or _UNIT.fullmatch(word) for word in words)


def names_expiry(name: str) -> bool:
    """Whether a field may say when a value expires."""
    return _EXPIRY.fullmatch(plain_name(name.rpartition(".")[2])) is not None


SYNONYMS = (
    ("write", "put", "set"),
    ("read", "get", "smembers"),
    ("cas", "compareandset", "compareandswap", "update"),
    ("increment", "inc", "incr", "incrby"),
    ("add", "broadcast", "sadd"),
    ("delete", "del"),
    ("acquire", "lock"),
    ("release", "unlock"),
    ("enqueue", "push", "lpush", "rpush"),
    ("dequeue", "pop", "lpop", "rpop"),
    ("generate", "generateid", "newid", "nextid"),
)
"""Names of functions with the same meaning. The first one is the usual name."""
USUAL = {name: names[0] for names in SYNONYMS for name in names}
WITHOUT_RESULT = BLIND | {"cas"}
"""Functions that return nothing. The value in their completion is not a result."""
WITHOUT_ARGUMENT = built_in(lambda it: it.result and not it.argument)
"""Functions without an argument. Some clients add the result to the recorded call."""
FINDS = frozenset({"read", "dequeue"})
"""The usual names of the functions that may find nothing."""
COUNTING = re.compile(r"s?add|del(ete)?|inc|(in|de)cr(ement|by)?")
"""Matches the functions that may return a sum, or the number of elements that they changed."""


def plain_function(f: str) -> str:
    """The form of a name in :data:`SYNONYMS`."""
    return re.sub(r"[-_!? ]", "", f).lower()


@lru_cache(maxsize=1000)
def usual_name(f: str) -> str:
    """The most usual name of a function, such as ``write`` for ``put``."""
    return USUAL.get(plain_function(f), f)


def is_cas(f: str) -> bool:
    """Whether a function is always a compare-and-set. An ``update`` may also be a write."""
    return usual_name(f) == "cas" and plain_function(f) != "update"


def is_pair(value: Value) -> TypeGuard[tuple[Value, Value]]:
    """Whether a value is a list of two items, like the argument of a ``cas``."""
    return isinstance(value, tuple) and len(value) == 2
