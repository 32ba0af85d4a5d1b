"""What the clients ask of the system under test: write concern, retries, versions and so on.

The settings show whether a violation is a bug of the system or the result of a weak setting. They
come from the user's code, so this module limits their size and hides passwords.

The harness asks for the settings before the load, and the report shows the first 16.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from itertools import islice

LIMIT_S = 5.0
"""How long the harness waits for the settings of a target, and for those of its client."""

MOST = 16
"""The maximum number of settings in one answer."""
LONGEST_NAME = 40
LONGEST_VALUE = 160
_LONGEST_SEARCHED = 2000
"""A longer text is left out, because the search for passwords in it would take too long."""
_DEEPEST = 3

HIDDEN = "***"
ADVICE = "Add settings() to the {}, and return them as a dict."
"""How the user can provide the settings. The placeholder is ``client`` or ``target``."""

SECRET = (
    r"passw|passphrase|pwd|secret|token|credential|cookie|authorization|signature"
    r"|(?:api|access|account|auth|private|shared)[\W_]?key"
    r"|(?:pass|auth|(?<![a-z])pw)(?![a-z])"
)
_SECRET_NAME = rf"(?i){SECRET}|^key$"
_SECRETS_IN_TEXT = (
    # People often do not encode special characters in a password, so it ends at the last @.
    r"(?s)(://).*(?=@)",
    r"((?<!\S)[\w.-]+:)(?!//)\S+(?=@)",
    rf"""(?i)((?:{SECRET})[\w-]*["']?\s*[=:]\s*|(?<!\S)--[\w-]*(?:{SECRET})\w*\s+|bearer\s+)"""
    r"""(?:b?"[^"]*"|b?'[^']*'|[(\[].*|(?:bearer\s+|basic\s+)?(?:[^\s&]|&(?!\w+=))+)""",
)
"""The first group of each pattern is the text before the secret."""

_SECRET_IN_ARGUMENT = (
    # The rest of a URL with a password. A URL that was taken for a path has only one slash.
    r"(?is)(?:(?<=://)|(?<=:/)(?!/)).*(?::.*@|passw(?:or)?d=).*"
    # All that follows password=
    r"|(?:(?<=password=)|(?<=password =)).+"
    # The password in user:password@tcp(host)
    r"|(?<=:).+(?=@(?:tcp|unix)\()"
)


@dataclass(frozen=True, slots=True)
class Settings:
    """The settings of a run.

    Attributes:
        values: a short text for each name, without passwords.
        error: a sentence that says why ``settings()`` gave no result.
        advice: a sentence that says how to provide settings, if there is no ``settings()``.
    """

    values: Mapping[str, str] = field(default_factory=dict)
    error: str = ""
    advice: str = ""

    @classmethod
    def of(cls, answer: object) -> Settings:
        """Converts the result of a ``settings()``. This calls the user's ``__str__`` methods."""
        if not isinstance(answer, Mapping):
            kind = "None" if answer is None else type(answer).__name__
            return cls(error=_cut(f"settings() returned {kind}, not a dict.", LONGEST_VALUE))
        values = {
            _cut(_text(name), LONGEST_NAME): _cut(_value(name, value), LONGEST_VALUE)
            for name, value in islice(answer.items(), MOST)
        }
        if len(answer) > MOST:
            values["not shown"] = f"{len(answer) - MOST:,} more"
        return cls(values)

    @classmethod
    def of_exception(cls, error: BaseException) -> Settings:
        """The result of a ``settings()`` that raised an exception."""
        words = f"settings() raised {type(error).__name__}: {_text(error, empty='')}".rstrip(":. ")
        return cls(error=_cut(f"{words}.", LONGEST_VALUE))

    def __or__(self, other: Settings) -> Settings:
        """The settings of both. If both have a name, the value of ``other`` counts."""
        values = {**self.values, **other.values}
        error = self.error or other.error
        if values or error:
            return Settings(values, error)
        return Settings(advice=other.advice or self.advice)


def has_settings(owner: object) -> bool:
    """Whether a class or an object has a method ``settings`` that needs no arguments.

    The name is common. So an attribute of another kind is ignored, and a property is not called.
    """
    found = inspect.getattr_static(owner, "settings", None)
    is_bound = isinstance(found, staticmethod | classmethod)
    if not (is_bound or (callable(found) and inspect.isroutine(found))):
        return False
    needs_self = isinstance(owner, type) and not is_bound
    arguments = [None] if needs_self else []
    try:
        inspect.signature(owner.settings).bind(*arguments)  # type: ignore[attr-defined]
    except (TypeError, ValueError):
        return False
    return True


def without_secrets_of(arguments: Iterable[str], message: str) -> str:
    """Hides the passwords of URLs in a message that quotes the arguments of a command."""
    for argument in arguments:
        if found := re.search(_SECRET_IN_ARGUMENT, argument):
            secret = found[0]
            escaped = repr(secret)[1:-1]
            message = message.replace(secret, HIDDEN).replace(escaped, HIDDEN)
    return message


def _value(name: object, value: object, depth: int = 0) -> str:
    """A setting as text. It is hidden if its name suggests a secret, also inside collections."""
    if value is None or isinstance(value, bool):
        return str(value).lower()
    if re.search(_SECRET_NAME, _text(name)):
        return HIDDEN
    if not isinstance(value, Mapping | list | tuple | set | frozenset):
        return _text(value)
    if depth == _DEEPEST:
        return "…"
    items: Iterable[str] = (_value("", element, depth + 1) for element in value)
    if isinstance(value, Mapping):
        items = (
            f"{_text(key)}={_value(key, element, depth + 1)}" for key, element in value.items()
        )
    elif isinstance(value, list | tuple) and len(value) == 2 and isinstance(value[0], str):
        # This may be a name and its value, as in a list of headers.
        items = [_text(value[0]), _value(value[0], value[1], depth + 1)]
    words = ""
    for item in items:
        words += f", {item}" if words else item
        if len(words) > LONGEST_VALUE:  # The caller cuts the text here.
            break
    return f"({words})" if depth or not words else words


def _text(value: object, empty: str = '""') -> str:
    """A value as one line without secrets."""
    try:
        text = value.decode(errors="replace") if isinstance(value, bytes) else str(value)
    except Exception:
        return f"({type(value).__name__})"
    if len(text) > _LONGEST_SEARCHED:
        return f"({len(text):,} characters)"
    for pattern in _SECRETS_IN_TEXT:
        text = re.sub(pattern, rf"\1{HIDDEN}", text)
    return " ".join(text.split()) or empty


def _cut(text: str, longest: int) -> str:
    """Shortens a text. Also escapes lone surrogates, because JSON files cannot have them."""
    text = text.encode(errors="backslashreplace").decode()
    return text if len(text) <= longest else f"{text[: longest - 1]}…"
