"""What the status or the error of an operation means: ``200``, ``STORED``, ``redis: nil``."""

from __future__ import annotations

import re
from enum import Enum, auto
from functools import lru_cache

from harness.privacy.redaction import Redactor

LONGEST_QUOTE = 80


class Status(Enum):
    """The meaning of a status. If an operation has several, the first one in this list counts."""

    UNKNOWN = auto()
    """The client says that it does not know the outcome."""
    MISSING = auto()
    """There was no such key, or the queue was empty."""
    REFUSED = auto()
    """The operation had no effect."""
    FAILED = auto()
    """The word ``fail``, which some clients use for every error, and others only for refusals."""
    ERROR = auto()
    """Something went wrong, but the operation may have taken effect."""
    OTHER = auto()
    """A word without a known meaning."""
    SUCCESS = auto()


_THING = "key|item|object|blob|document|record|row|entry|value"
# "leader not found" and "no such host" say nothing about the key.
_NO_KEY = (
    rf"({_THING})-(not-found|does-not-exist)|no-?(such-?)?key|no-node(-error|-exception)"
    r"|cache-miss|no-(rows|documents)|code-not-found|error-404|404-client-error"
)
_UNMET = "precondition-failed|conditional-check-failed"
_PATTERNS = {
    Status.SUCCESS: r"ok|success(ful)?|succeeded|completed?|done|true|yes|1|ack(ed|nowledged)?"
    r"|stored|committed|applied|written|created|updated|deleted|swapped|found|hit|acquired|granted"
    r"|released|no-error|(http-)?20[0-14](-[a-z-]+)?|update-1",
    Status.UNKNOWN: r"info|unknown|indeterminate|(err-?)?maybe",
    Status.MISSING: r"(err-?)?not-?found(-error|-exception)?|miss(ing)?|absent|enoent|redis-nil"
    r"|(queue-)?empty|key-error.*|(http-)?(error-)?(status-)?404(-.*)?"
    rf"|{_NO_KEY}|errnokey|no-?node",
    Status.REFUSED: r"refused|rejected|aborted|conflict|denied|rolled-back|not-stored|busy"
    r"|((value|version|cas)-)?mismatch|err-?version|(already-)?exists|update-0|not-applied"
    r"|not-(owner|holder|held)"
    rf"|(http-)?(40[0139]|412|423)(-[a-z-]+)?|{_UNMET}",
    Status.FAILED: r"fail(ed|ure)?",
    Status.ERROR: r"false|no|\d+|[45]\d\d-[a-z-]+|(readonly|moved|clusterdown|loading|oom)-.*"
    r"|(.*-)?(err(or)?|exception|e?timed?-?out|deadline|cancell?ed|unavailable|connection|econn\w+"
    r"|leader|failed|eof)(-.*)?",
}
_PHRASES = {Status.MISSING: _NO_KEY, Status.REFUSED: _UNMET}
"""What also counts within a longer message."""
_NOTHING = frozenset({"", "none", "null", "nil", "n-a", "undefined"})
LONGEST = 300
"""Only this number of characters of a status count, because an error may have a stack trace."""


def status_of(data: object) -> Status | None:
    """The meaning of a status or an error. None if it is empty, such as ``<nil>`` or ``-``."""
    return None if data is None else _status(str(data)[:LONGEST])[0]


def quoted(status: object) -> str:
    """Hides secrets before it cuts the text, because a part of one may not be recognised."""
    words = Redactor().output(str(status).removeprefix(":"))
    return words if len(words) <= LONGEST_QUOTE else f"{words[:LONGEST_QUOTE]}…"


def is_phrase(data: object) -> bool:
    """Whether only a part of a message gives its meaning, as in ``raft log entry not found``."""
    return _status(str(data)[:LONGEST])[1]


def is_word(result: object) -> bool:
    """Whether a result is a text with a letter."""
    return isinstance(result, str) and any(map(str.isalpha, result))


def is_status(result: object) -> bool:
    """Whether a result is a word with a known meaning, and so no data."""
    return is_word(result) and status_of(result) is not Status.OTHER


def is_error(result: object) -> bool:
    """Whether a result looks like an error message, such as ``ERR timeout``."""
    return is_word(result) and status_of(result) is Status.ERROR


def is_indefinite(status: object) -> bool:
    """Whether a status is a time-out or a server error, after which any outcome is possible."""
    return re.search(r"(?i)timed?.?out|deadline|^5\d\d\b", str(status)[:LONGEST]) is not None


@lru_cache(maxsize=10_000)
def _status(text: str) -> tuple[Status | None, bool]:
    # Go writes most errors to JSON as {}.
    if re.fullmatch(r"-\d+|\{\}", text):
        return Status.ERROR, False
    spaced = re.sub(r"(?<=[a-z])(?=[A-Z])", " ", text.removesuffix(".0"))
    word = re.sub(r"[\W_]+", "-", spaced.lower()).strip("-")
    if word in _NOTHING and text.isascii():
        return None, False
    for status, words in _PATTERNS.items():
        if re.fullmatch(words, word):
            return status, False
        if status in _PHRASES and (found := re.search(rf"\b({_PHRASES[status]})\b", word)):
            # A code, such as NoSuchKey or Error 404, means the same in every message.
            is_name = found[0].replace("-", "") in re.sub("[-_]", "", text.lower())
            return status, not is_name and not re.search("404|code", found[0])
    return Status.OTHER, False
