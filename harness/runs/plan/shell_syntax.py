"""Tells the user at once if a command has the syntax of a shell, or a misspelt placeholder.

No shell runs a command, so such text is a plain argument. That can be right, as for a program that
expands ``${NAME}`` itself. So it gets only a warning, except for a word that joins two commands.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress

from harness.core.cluster.service_commands import written_commands
from harness.core.errors import UsageError
from harness.core.operators import COMMAND
from harness.core.plan import COMMANDS, FLAGS, RunSpec
from harness.core.util.shell_words import QUOTED, written_words
from harness.privacy.public import redactor_for
from harness.runs.plan.misspellings import warn
from harness.runs.plan.plugins import names_a_class
from harness.target.adapters.custom.command_line import absolute
from harness.target.adapters.custom.placeholders import LISTS, OF_A_NODE, SPREAD, listed

_JOINS = ("&&", "||", "|", ";")
_VARIABLE = r"\$\{[^}]*\}|\$[A-Za-z_]\w*|\$\(|`"
_SYNTAX = re.compile(
    rf"^(?:\d?|&)(?:>>?|<)(?:&\d)?|(?<=[\w}}])>>?|^&$|^~(?=/|$)|&&|\|\||;$|{_VARIABLE}"
)
_BRACES = re.compile(r"(?<![{$])\{([A-Za-z][\w+-]*)(?:\}|:[^\s}]+\})")
_PLACEHOLDER = re.compile(r"(?<!\$)\{[a-z][\w-]*(?::(?:[^{}]|\{[^{}]*\})+)?\}")


def check_commands(spec: RunSpec) -> None:
    """Warns about the commands that the user has given.

    Raises:
        UsageError: a command joins several programs.
    """
    for option in COMMANDS:
        text = getattr(spec, option)
        is_file = option in ("embedded", "client") and names_a_class(text)
        if option not in spec.given or is_file or not re.search(r"[&|;<>~$`{]", text):
            continue
        services = written_commands(text)
        for service, command in (services or {"": text}).items():
            where = f"services.{service}" if service else FLAGS[option]
            problems = [*_problems(command, None if option == "client" else services)]
            if problems:  # They are found again without secrets, which are slow to find.
                public = redactor_for(spec).command(command)
                problems = [*_problems(public, None if option == "client" else services)]
            for is_fatal, problem in problems:
                if is_fatal:
                    raise UsageError(f"{where}: {problem}")
                warn(f"{where}: {problem}")


def _problems(command: str, services: Collection[str] | None) -> Iterator[tuple[bool, str]]:
    """Yields whether each problem is fatal, and its text. A client has no ``services``."""
    words = written_words(command)
    joins = [word for word in words if word in _JOINS]
    if syntax := joins or [*filter(None, map(_syntax_in, words))]:
        with suppress(ValueError):  # An open quote gets its own error.
            yield (
                bool(joins),
                f"No shell runs this command, so {syntax[0]} would be a plain argument. Quote it "
                f"if you mean that. Otherwise write {shlex.quote(with_shell(command))}",
            )
    if services is not None:
        known = (*OF_A_NODE, *services)
        for text in dict.fromkeys(_misspelt(words, (*known, *LISTS))):
            yield (
                False,
                f"{text} is no placeholder, and stays as it is (there are: {listed(known)})",
            )


def _syntax_in(word: str) -> str:
    """The first part of a word that a shell would treat specially."""
    found = _SYNTAX.search(QUOTED.sub("_", word))
    # Double quotes do not stop a shell. But a word with spaces may be a script for one.
    for part in () if found or re.search(r"\s", word) else QUOTED.findall(word):
        found = found or (re.search(rf"(?<!\\)(?:{_VARIABLE})", part) if part[0] == '"' else None)
    return found[0] if found else ""


def _misspelt(words: list[str], known: tuple[str, ...]) -> Iterator[str]:
    """In quotes, braces usually belong to the program, unless they resemble a placeholder."""
    for word in words:
        unquoted = QUOTED.sub("_", word)
        for match in _BRACES.finditer(word):
            name = match[1]
            is_refused_later = name.isalpha() and name.islower()
            is_suspect = match[0] in unquoted or name.lower().startswith(known)
            if is_suspect and not (name in known or is_refused_later):
                yield match[0]


def with_shell(command: str) -> str:
    """The command with ``sh -c``. Placeholders and files become arguments of the script.

    So the shell never reads their values, and the harness still finds the files.
    """
    words, arguments = written_words(command), list[str]()

    def parameter(text: str) -> str:
        if COMMAND in words:  # It needs all arguments of the script.
            return shlex.quote(absolute(text))
        if text not in arguments:
            arguments.append(text)
        number = arguments.index(text) + 1
        return f'"${number}"' if number < 10 else f'"${{{number}}}"'

    script, depth = list[str](), 0
    for word in words:
        [plain] = shlex.split(word)
        if depth or f"{SPREAD}:" in word:  # Such a list may have several words.
            depth = max(0, depth + word.count("{") - word.count("}"))
        elif word == COMMAND:
            word, arguments = '"$@"', [COMMAND]
        elif _syntax_in(word) or re.match(r"\w+=", word):
            word = _outside_quotes(word, parameter)
        elif _PLACEHOLDER.search(plain) or (absolute(plain) != plain and (script or "/" in plain)):
            word = parameter(plain)
        script.append(word)
    in_quotes = re.sub(r'["\\]', r"\\\g<0>", " ".join(script))
    return " ".join(
        [f'sh -c "{in_quotes}"', *(["sh"] if arguments else []), *map(_quote, arguments)]
    )


def _outside_quotes(word: str, parameter: Callable[[str], str]) -> str:
    """Replaces the placeholders of a word. It closes and opens the quotes around each."""

    def replaced(part: re.Match[str]) -> str:
        quote = part[0][0] if part[0][0] in "'\"" else ""
        return _PLACEHOLDER.sub(lambda match: f"{quote}{parameter(match[0])}{quote}", part[0])

    return re.sub(f"{QUOTED.pattern}|{_PLACEHOLDER.pattern}", replaced, word)


def _quote(argument: str) -> str:
    """Braces and the like need no quotes, because no shell reads the arguments."""
    return re.sub(r"""[\s'"\\]|^[&|;<>~]""", r"\\\g<0>", argument)
