"""Hides the secrets in commands, files and logs, and leaves the rest as it is.

A secret is recognised by its name or its form. Its value is then hidden in other places too.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from urllib.parse import quote, quote_plus, unquote

from harness.core.results.settings import HIDDEN, SECRET

SHORTEST = 6
"""A shorter value is hidden only beside its name, because it occurs by chance elsewhere."""
MOST_KNOWN = 500
"""Logs add no values beyond this number, because each one is searched for in all text."""

PLAIN = re.compile(r"[A-Za-z][a-z_-]{0,14}|[A-Z_]{1,15}|\d{1,15}")
"""A value that may also be an ordinary word or number."""

NAME = (
    rf"(?:(?<!by)(?:{SECRET})|encrypt(?![\w-])|keyfile"
    r"|(?:master|admin|encryption|licen[sc]e|signing|gossip|replica.set)[_.-]?key|(?-i:_KEY\b))"
)
"""Matches a part of the name of a secret, if case is ignored."""
_NAME = rf"{NAME}[\w.-]{{0,40}}+"
_QUOTED = r"""(?:"{3}[\s\S]*?"{3}|'{3}[\s\S]*?'{3}|"(?:\\.|[^"\\\n])*"|'(?:\\.|''|[^'\\\n])*')"""
_WORD = rf"""(?:\\"[^"\n]*"|{_QUOTED}|(?:[^\s&"',”]|,(?![\s"])|&(?!\w+=)|["'](?=\w))+)"""
_LINE = rf"^[ \t#;-]{{0,40}}+[\w.-]{{0,60}}?{_NAME}"
_NEXT = r"""(?:[ \t]+\\\n\s*|["']?\n\s*- |["'],\s*|[ \t]+)"""
"""What separates two arguments in a shell, in YAML and in JSON."""

_PRIVATE_KEY = r"-----BEGIN [A-Z ]*PRIVATE KEY[A-Z ]*-----\s*([\s\S]*?)\s*(?:-----END|\Z)"
_CUT_URL = r"://[\w.%-]{0,100}:(?!\d+(?!\w))(\w[^\s@'\"”…]{0,300}+)(?!@)"
"""A message may have cut a URL before its @. A port is a number or a placeholder."""
_FORMS = (
    _PRIVATE_KEY,
    # People often do not encode special characters in a password, so it ends at the last @.
    r"://[^\s/:{]{0,100}:(?!\d+[,/])((?:(?!://)\S){1,300})@",
    r"://([^\s/:@]{16,300})@",
    _CUT_URL,
    r":([^\s:]{1,100})@(?:tcp|unix)\(",
    r"\b(?:bearer|authorization\W{1,6}\w+) +([\w.~+/=-]{6,})",
    r"(?-i:\b(AKIA[A-Z0-9]{16}|gh[pousr]_\w{30,}|eyJ[\w-]{8,}\.[\w-]{8,}\.[\w-]+))",
    rf"""(?<![\w-])--?[\w.-]{{0,60}}?{_NAME}{_NEXT}(?!["']?-)({_WORD})""",
)
_IN_TEXT = (
    rf"""{_NAME}\\?["']?[ \t]*(?:=>|:[=-]|=|:(?!:))[ \t]*(\[[^\]]{{0,500}}\]|{_WORD})""",
    rf"(?:{_NAME}\(|(?:password|identified(?: with \w+)? by) +)({_QUOTED})",
    rf"{_NAME}>([^<\n]+)</",
    rf"\b(?:requirepass|masterauth|auth-pass +\S+) +({_WORD})",
    rf"""(?:\bcurl\b[\s\S]{{0,200}}?\W-u|--user)(?:=|{_NEXT})["']?[\w.-]+:(?!\d+\b)({_WORD})""",
    rf"""\b(?:mysql|mariadb)[^\n]{{0,200}}?[ "'](?-i:-p)({_WORD})""",
    rf"""(?:-cli\b[^\n]{{0,200}}?[ "']-a|\b(?:mongosh|sshpass)\b.{{0,200}}? -p){_NEXT}({_WORD})""",
    rf"""(?<![\w-])--[\w-]{{0,40}}?key(?:=|{_NEXT})["']?(?=[a-z+/_-]*\d)(\w[\w+/=-]{{7,}}+)(?!\.)""",
    r"user \S+ on\b[^\n>]{0,200}>(\S+)",
)
_IN_FILES = (
    rf"""{_LINE}(?:[ \t]*:[ \t]+|[ \t]+=[ \t]*)([^\s"'].*)""",
    rf"^[ \t]*(?:ENV +)?[\w.-]{{0,60}}?{_NAME}[ \t]+({_WORD})[ \t;]*$",
    rf"^([ \t]*)[\w.-]{{0,60}}?{_NAME}:[ \t]*(?:[|>][+-]?)?\n\1[ \t]+(?![ \t]|[\w.-]+:\s)"
    r"(.+(?:\n\1[ \t].*)*)",
    rf"""{_NAME}(?:["']?,?\s+"?value"?[:=] *|</name>\s*<value>)({_QUOTED}|[^<\n]+)""",
)
"""In all these patterns, the last group is the secret."""
_HINTS = (
    *("pass", "pw", "secret", "token", "credential", "cookie", "auth", "signature", "encrypt"),
    *("key", "@", "bearer", "akia", "ghp_", "gho_", "ghu_", "ghs_", "ghr_", "eyj", "identified"),
    *("curl", "--user", "user ", "mysql", "mariadb", "-cli", "mongosh", "://"),
)
"""Each match of ``_FORMS`` and ``_IN_TEXT`` has one of these texts, which are faster to find."""
_COMMON_HINTS = {
    "key": r"key(?<=[\w.-]key)|keyfile|(?:api|access|account|private|shared)\Wkey",
    "@": r"://\S{1,400}@|@(?:tcp|unix)\(",
    "://": _CUT_URL,
    "user ": r"user \S+ on\b",
}
"""Most logs have these hints, so they count only with their pattern."""
_IDENTIFIER = re.compile(r"\b(?=[a-f]*\d)(?:[\da-f]{8}-[\da-f-]{27}|[\da-f]{6,})\b")
_SAME_DIGITS = str.maketrans("0123456789", "7" * 10)

_ABOUT_A_SECRET = (
    rf"(?i)(?<![\w/.-])[\w.-]*?{NAME}[\w-]*(?:[_.-]?(?:file|path|dir)|[_.-](?:port|ttl|timeout|mode|method|type|user"
    r"|username|name|source|mechanism|encryption|length|count))[\s\"'=:,]{0,6}$|\.py: $"
)
_BEFORE_PASSWORD = r"(?i)(?:passw\w*|passphrase|[\w.-]pass|pwd|secret|://[^\s/:]*)\W{1,6}$"
_BEFORE_TOKEN = r"(?i)(?:token|cookie|signature|auth[\w.-]|_key)(?!.*(?:pass|pw|secret|://)).*$"
"""These three patterns match the text before a value."""

_HARMLESS = re.compile(
    r"(?i)|true|false|yes|no|on|off|none|null|(en|dis)abled|trust|md5|scram-sha-\d+|[01{|>]|\*+"
    r"|(?-i:\$([A-Z_][A-Z_\d]*|[a-z_]+|\d))|\$?\{\w+\}|\*{3}[\\.,;:)\]}`]+|(?:null|true|false)[,\]}]+"
)
"""Switches, and references to variables."""
_NAME_IN_CODE = rf"""(?i)(?:{_NAME}|\blogin|\bauthenticate)(?:["']\]?\s*[,:=]|[ \t]*[:=]|(?=\())"""
_PART_OF_CODE = re.compile(rf"(?:\w\[|(?:get|getenv)\(){_QUOTED}|({_QUOTED})|[\s\S]")

REMEMBERED: set[str] = set()
"""The secrets of all set-ups that this process has read, for text that belongs to no stored run."""

Span = tuple[int, int]


class Redactor:
    """Hides secrets, and collects their values in ``known``.

    A value that is part of ``public`` is not collected. If the password is the system's name,
    hiding it everywhere would give it away.
    """

    def __init__(self, known: Iterable[str] = (), public: str = "") -> None:
        self.known = {*known}
        self._public = f"{public} password secret".lower()

    def learn(self, variables: Mapping[str, str]) -> None:
        """Collects the secrets in environment variables."""
        for name, value in variables.items():
            if not _variable_has_hint(name, value) or name in ("PWD", "OLDPWD"):
                continue
            if not re.search(NAME, name, re.IGNORECASE):
                self.text(value)  # It may be a URL, or the options of a program.
            elif not re.search(_ABOUT_A_SECRET, name):
                self._collect(value, name)

    def command(self, text: str) -> str:
        """The value of an option, which may be a command, without secrets."""
        if not _hints(text):
            return self.without_known(text)
        with suppress(ValueError):  # A quote is not closed.
            # The program gets, and may repeat, the values without the shell's quotes.
            words = shlex.split(text)
            self.text(json.dumps(words, ensure_ascii=False))
            self.learn(dict(word.split("=", 1) for word in words if re.match(r"[\w.-]+=", word)))
        return self.text(text)

    def output(self, text: str, *, keep_lines: bool = False) -> str:
        """Logs, errors or sentences without secrets.

        Unlike :meth:`text`, this keeps ordinary text such as ``auth: failed`` and ``token=17``.
        With ``keep_lines``, the line breaks in a secret stay, so that later lines keep their place.
        """
        if not (hints := _hints(text)):
            return self.without_known(text, keep_lines=keep_lines)
        spans = [*_spans(text, [_PRIVATE_KEY])] if "PRIVATE KEY" in text else []
        offset = 0
        for line in text.split("\n"):
            if _hints(line, hints) and _may_have_secret(_shape(line)):
                spans += [(offset + start, offset + end) for start, end in _spans_of_output(line)]
            offset += len(line) + 1
        for start, end in spans:
            value = text[start:end].rstrip(".,;})")
            is_password = re.search(_BEFORE_PASSWORD, _before(text, start))
            if is_password and re.search(r"(?i)[a-z]\d", value) and len(self.known) < MOST_KNOWN:
                self._collect(value)
        return self.without_known(text, spans, keep_lines)

    def text(self, text: str) -> str:
        """A command, a sentence or lines of a log, without secrets."""
        return self._hide(text, _spans(text, (*_FORMS, *_IN_TEXT)))

    def configuration(self, text: str) -> str:
        """A configuration file or a shell script, without secrets."""
        return self._hide(text, _spans(text, (*_FORMS, *_IN_TEXT, *_IN_FILES)))

    def code(self, text: str) -> str:
        """Source code without secrets. Only strings and comments change."""
        spans = [*_spans(text, _FORMS)]
        for it in re.finditer(rf"{_QUOTED}|`[^`]*`|(?:#|//).*", text):
            inside = _spans(it[0], _IN_TEXT)
            spans += [(it.start() + start, it.start() + end) for start, end in inside]
        for it in re.finditer(_NAME_IN_CODE, text):
            spans += _strings_of_expression(text, it.end())
        return self._hide(text, spans)

    def _collect(self, value: str, before: str = "") -> None:
        is_path = re.fullmatch(r"\.{0,2}/[\w./-]*|\{\w+\}.*", value)
        # People choose ordinary words as passwords, but not as tokens.
        is_word = len(value) < 12 and PLAIN.fullmatch(value) and re.search(_BEFORE_TOKEN, before)
        if len(value) >= SHORTEST and not (
            is_path or is_word or value.lower() in self._public or _HARMLESS.fullmatch(value)
        ):
            self.known.update(form for form in _encodings(value) if len(form) >= SHORTEST)

    def _hide(self, text: str, spans: Iterable[Span]) -> str:
        secret = [span for span in spans if not _is_harmless(text, *span)]
        for start, end in secret:
            # The value may end before a comment, or be the default of a variable.
            value = re.sub(r"^\$\{\w+:?-|\s+#.*|\s+$", "", text[start:end])
            self._collect(value.rstrip(",;})"), _before(text, start))
        return self.without_known(text, secret)

    def without_known(self, text: str, spans: Iterable[Span] = (), keep_lines: bool = False) -> str:
        """The text without the collected values, and without the ``spans``."""
        secret = [*spans]
        for value in self.known:
            if value[:4] in text or value[-4:] in text:
                secret += _occurrences(value, text)
        parts, done = [], 0
        for start, end in sorted(secret):
            if start >= done:
                parts += [text[done:start], HIDDEN]
            if keep_lines:
                parts.append("\n" * text.count("\n", max(done, start), end))
            done = max(done, end)
        return "".join(parts) + text[done:]


def _encodings(value: str) -> set[str]:
    """A value as URLs, JSON, Python, shells and Compose write it, and the long lines of a key."""
    raw = value.encode(errors="replace")
    return {
        *(value, unquote(value), quote(raw, safe=""), quote(raw), quote_plus(raw)),
        *(json.dumps(value)[1:-1], json.dumps(value, ensure_ascii=False)[1:-1]),
        *(repr(value)[1:-1], repr(raw)[2:-1], value.replace("'", "'\"'\"'")),
        *(value.replace("$$", "$"), *re.findall(r"(?m)^[A-Za-z\d+/]{20,}=*$", value)),
    }


def _occurrences(value: str, text: str) -> Iterator[Span]:
    """Where a text has a value, or the part of it that was left when the text was shortened."""
    if value in text:
        pattern = re.escape(value)
        if PLAIN.fullmatch(value):
            # A single letter before it may be a flag, or the end of an escape.
            before, after = (r"[\d.]", r"\d") if value.isdigit() else ("[a-z]{2}", "[a-z/]")
            pattern = f"(?<!{before}){pattern}(?!{after})"
        yield from (found.span() for found in re.finditer(pattern, text))
    for cut in re.finditer("…|”|$", text) if "…" in text or value[:9] in text else ():
        # Without an ellipsis, a short part is more likely an ordinary word.
        for length in range(4 if cut[0] == "…" else 9, min(len(value), 300)):
            if text.endswith(value[:length], 0, cut.start()):
                yield cut.start() - length, cut.start()
            if text.startswith(value[-length:], cut.end()):
                yield cut.end(), cut.end() + length


def _hints(text: str, hints: Iterable[str] = _HINTS) -> list[str]:
    lower = text.lower()
    present = filter(lower.__contains__, hints)
    return [hint for hint in present if re.search(_COMMON_HINTS.get(hint, ""), lower)]


@lru_cache(maxsize=1024)  # Each redactor reads the whole environment.
def _variable_has_hint(name: str, value: str) -> bool:
    return bool(_hints(f"{name} {value}"))


def _before(text: str, start: int) -> str:
    return text[max(0, start - 80) : start].rstrip().rpartition("\n")[2] + " "


def _is_harmless(text: str, start: int, end: int) -> bool:
    return bool(
        _HARMLESS.fullmatch(text[start:end])
        or (text[end : end + 1] != "@" and re.search(_ABOUT_A_SECRET, _before(text, start)))
    )


def _shape(line: str) -> str:
    """What lines have in common that differ only in their numbers, as most lines of a log do."""
    return _IDENTIFIER.sub("a7" * 20, line).translate(_SAME_DIGITS)


@lru_cache(maxsize=4096)
def _may_have_secret(line: str) -> bool:
    return any(_spans_of_output(line))


def _spans_of_output(line: str) -> Iterator[Span]:
    for start, end in _spans(line, (*_FORMS, *_IN_TEXT)):
        value, before = line[start:end].rstrip(".,;:)]}"), _before(line, start)
        is_sentence = line.endswith(": ", 0, start) and re.fullmatch(r"[A-Za-z][a-z]*\d?", value)
        is_ordinary = (is_sentence and len(value) < 14) or re.fullmatch(r"[\d,]{1,19}", value)
        if not _is_harmless(line, start, end) and (
            not is_ordinary or re.search(_BEFORE_PASSWORD, before)
        ):
            yield start, end


def _spans(text: str, patterns: Iterable[str]) -> Iterator[Span]:
    has_name = re.search(NAME, text, re.IGNORECASE) or "identified" in text.lower()
    for pattern in patterns:
        if NAME in pattern and not has_name:
            continue  # These patterns are the slow ones.
        for found in re.finditer(pattern, text, re.IGNORECASE | re.MULTILINE):
            start, end = found.span(found.re.groups)
            quoted = end - start > 1 and text[start] == text[end - 1] and text[start] in "\"'"
            yield start + quoted, end - quoted


def _strings_of_expression(text: str, start: int) -> Iterator[Span]:
    """The strings in the expression at ``start``, except the keys that it looks up."""
    depth = 0
    for part in _PART_OF_CODE.finditer(text, start, start + 5000):
        if part[1]:
            yield part.start() + 1, part.end() - 1
        elif len(part[0]) > 1 or part[0] in "([{":
            depth += 1
        elif part[0] in ")]},;\n":
            if not depth:
                return
            depth -= part[0] in ")]}"
