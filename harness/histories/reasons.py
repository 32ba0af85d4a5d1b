"""Why a ``cas`` was refused, according to the words of its error.

An error consists of clauses: the items of a list, the values of a map, and the parts of a message.
A clause reports a failed comparison only if *all* its words are about comparisons. So ``value
mismatch`` and ``ConditionalCheckFailedException`` do, but ``checksum mismatch`` does not.

The reason can also come from the other fields of the completion. There are four cases:

- The value differed (``mismatch``, ``PreconditionFailed``, ``[:cas-failed 2]``, ``expected 3, got
  2``, or a field like ``:current 2``). The key had another value.
- The version differed (``BadVersion``, ``etag mismatch``, ``412``). The value may still be the
  expected one, so a warning names the call if it matters.
- There was another reason (``not-leader``, ``timeout``, ``txn-conflict``, ``aborted``, or an
  unclear error that reads or writes get too). The call says nothing about the data.
- The reason is unclear (``conflict``, ``409``, ``not-found``, unknown words, or no error). The call
  is not judged.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from enum import Enum, auto
from functools import lru_cache

from harness.core.operations import built_in
from harness.core.values import Record, Value
from harness.histories.names import words_of
from harness.histories.statuses import LONGEST

CONDITIONAL = built_in(lambda it: it.refusable) - {"transfer"}
"""Functions that may answer with true or false: whether they changed anything."""


class Reason(Enum):
    """What an error says about a refused ``cas``."""

    VALUE = auto()
    """The key did not have the expected value."""
    VERSION = auto()
    """Another write interfered. It may have written the expected value again."""
    OTHER = auto()
    """The refusal has nothing to do with the value, such as ``not leader``."""
    UNCLEAR = auto()
    """It may be any of these, such as ``conflict``."""


_VALUE = "value|val|expected|old|prev|previous|current|actual"
_TEST = "(pre)?conditions?|conditional|compare|comparison|cmp|expectation|guard|predicate"
_VERSION = "version|revision|rev|etag|generation|sequence"
_CAS = "cas|swap|swapped"
_DIFFERS = "mis ?match(ed)?|unmatch(ed)?|differs?|different|(not|no) (match(ed)?|equal)"
_FAILS = "fail(ed|ure|s)?|rejected|refused|miss|false|unmet|violated|not (met|hold|satisfied|ok)"
_WRONG = "wrong|unexpected|incorrect|stale|changed|outdated|not (the |as )?expected"
_FOUND = "got|but|actual|found|current|had|was"
_FILLERS = (
    "err|error|exception|http|status|code|the|a|an|is|did|does|do|has|and|set|check|of|for|on|to|"
    "key|last|with|from|request|txn|transaction|tx|write|put|update|mod|conflict|bad|not"
)
_ABOUT_COMPARISONS = re.compile(
    rf"(({_VALUE}|{_TEST}|{_VERSION}|{_CAS}|{_DIFFERS}|{_FAILS}|{_WRONG}|{_FOUND}|{_FILLERS}) )*+"
)
_OTHER = (
    r"\w*leader\w*|primary|master|follower|elect\w+|quorum|majority|redirect\w*|moved|term|epoch"
    r"|timed? ?out|\w*timeout|deadline|cancel\w*|interrupt\w*|un(avail|reach)able|not ready"
    r"|not available|(dis|re|e)?conn(ect\w*|refused|reset)?|socket|network|closed|eof|broken pipe"
    r"|ssl|tls|no (such )?(host|route|nodes|response)|(shut|cluster)?down|partition\w*|loading"
    r"|abort\w*|roll(ed)? ?back|serializ\w+|deadlock\w*|retry\w*|restart\w*|try again|contention"
    r"|(txn|tx|transaction|write) conflict|(?<!optimistic )lock(ed)?|lease|session"
    r"|busy|overload\w*|throttl\w+|too many|limit\w*|exhausted|full|memory|oom|read ?only"
    r"|(un)?auth\w*|permission|forbidden|denied|checksum|schema|protocol|internal"
    r"|(not |un)supported"
)
_OTHER_CODES = frozenset({"401", "403", "408", "429", "500", "502", "503", "504"})
"""Codes of HTTP that have nothing to do with the value."""
_PATH = re.compile(r"(?<!\S)/\S*|^:[\w.-]+/")
"""Matches a path, and the namespace of a keyword."""
_CLAUSE = re.compile(r"[\w\s-]+")
_WITH_DIGIT = re.compile(r"\b[^\W_]*\d\w*")


@lru_cache(maxsize=10_000)
def reason_of(error: Value) -> Reason:
    """What an error says. It may be a keyword, a message, a code, or a list or map of these."""
    texts = [*_texts(error)]
    clauses = [clause for text in texts for clause in _clauses(text)]
    words = "".join(clauses)
    codes = set(re.findall(r"\b\d{3}\b", " ".join(texts)))
    plain = all(map(_ABOUT_COMPARISONS.fullmatch, clauses))
    stated = {reason for reason in map(_stated, clauses) if reason is not None}
    has_status = _has("http|status", words)
    if _has(_OTHER, words):
        return Reason.UNCLEAR if stated else Reason.OTHER
    if codes & _OTHER_CODES and (has_status or not stated):
        # The number may also be the value that was found.
        may_be_value = _has(f"{_VALUE}|{_CAS}", words) and not has_status
        return Reason.UNCLEAR if stated or may_be_value else Reason.OTHER
    # Clients put "cas failed" before any error, so the rest must be about the comparison too.
    failed = _has(_CAS, words) and _has(f"{_FAILS}|not swapped", words)
    compares = _has("expected", words) and _has(_FOUND, words)
    if stated or (plain and (failed or compares)) or (failed and compares):
        by_version = Reason.VERSION in stated or _has(f"{_VERSION}|conflict", words)
        return Reason.VERSION if by_version else Reason.VALUE
    if plain and _has("not swapped", words):
        return Reason.VALUE
    return Reason.VERSION if plain and "412" in codes else Reason.UNCLEAR


def _stated(clause: str) -> Reason | None:
    """The failed comparison that a clause reports, whatever the other clauses say."""
    # FAILED_PRECONDITION is gRPC's code for any state in which a server cannot serve a call.
    if not _ABOUT_COMPARISONS.fullmatch(clause) or _has("failed precondition", clause):
        return None
    if _has(_VERSION, clause):
        outdated = _has(f"{_DIFFERS}|{_FAILS}|{_WRONG}|bad|conflict|err version", clause)
        return Reason.VERSION if outdated else None
    if _has("conflict", clause):
        return Reason.VERSION if _has(f"{_CAS}|{_TEST}|{_VALUE}", clause) else None
    unmet = _has("precondition", clause) or (_has(_TEST, clause) and _has(_FAILS, clause))
    if unmet:
        return Reason.VALUE
    wrong = _has(f"{_VALUE}|{_CAS}", clause) and _has(_WRONG, clause)
    return Reason.VALUE if wrong or _has(_DIFFERS, clause) else None


def _has(pattern: str, words: str) -> bool:
    return re.search(rf"\b({pattern})\b", words) is not None


def _clauses(text: str) -> Iterator[str]:
    """The clauses of a message in lower case, with a blank after each word.

    Paths and words with digits are data, so they are left out.
    """
    text = _PATH.sub("", text.replace("n't", " not"))
    for clause in _CLAUSE.findall(_WITH_DIGIT.sub("", text)):
        words = "".join(f"{word} " for word in words_of(clause))
        yield re.sub("compare and (set|swap)", "cas", words).replace("e tag ", "etag ")


def _texts(error: Value) -> Iterator[str]:
    """The messages and codes in an error."""
    if isinstance(error, tuple):
        for item in error:
            yield from _texts(item)
    elif isinstance(error, Record):
        for name, item in error.items:
            words = "".join(_clauses(name))
            if re.fullmatch(rf"(({_VALUE}|{_VERSION}|{_FOUND}|key) )+", words):
                yield name  # The item is data.
                continue
            if len(error.items) == 1 and item is not False and item is not None:
                yield name  # Rust writes the variant of an enum like this.
            yield from _texts(item)
    elif error is not None and not isinstance(error, bool):
        yield str(error)[:LONGEST]


def is_refusal(f: str, type: str, answer: Value, error: Value) -> bool:
    """Whether a completion shows that the state of the object did not allow the call."""
    if type == "ok" and answer is False:
        return f in CONDITIONAL
    return type != "info" and error is not None and f == "cas" and reason_of(error) is Reason.VALUE
