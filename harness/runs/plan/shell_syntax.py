"""Refuses a command that joins several programs, and warns about misspelt placeholders.

No shell runs a command, so all other syntax of a shell is a plain argument.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from harness.core.cluster.service_commands import written_commands
from harness.core.errors import UsageError
from harness.core.plan import COMMANDS, FLAGS, RunSpec
from harness.core.util.shell_words import QUOTED, written_words
from harness.privacy.public import redactor_for
from harness.runs.plan.misspellings import warn
from harness.runs.plan.plugins import names_a_class
from harness.target.adapters.custom.placeholders import LISTS, OF_A_NODE, listed

_JOINS = ("&&", "||", "|", ";")
_BRACES = re.compile(r"(?<![{$])\{([A-Za-z][\w+-]*)(?:\}|:[^\s}]+\})")


def check_commands(spec: RunSpec) -> None:
    """Checks the commands that the user has given.

    Raises:
        UsageError: a command joins several programs.
    """
    for option in COMMANDS:
        text = getattr(spec, option)
        is_file = option in ("embedded", "client") and names_a_class(text)
        if option not in spec.given or is_file:
            continue
        services = written_commands(text)
        known = (*OF_A_NODE, *services)
        for service, command in (services or {"": text}).items():
            where = f"services.{service}" if service else FLAGS[option]
            words = written_words(command)
            if join := next((word for word in words if word in _JOINS), None):
                raise UsageError(
                    f"{where}: No shell runs this command, so {join} would be a plain argument. "
                    "Quote it if you mean that. Otherwise put the commands into a script."
                )
            if option != "client" and any(_misspelt(words, (*known, *LISTS))):
                # They are found again without secrets, which are slow to find.
                words = written_words(redactor_for(spec).command(command))
                for name in dict.fromkeys(_misspelt(words, (*known, *LISTS))):
                    warn(
                        f"{where}: {name} is no placeholder, and stays as it is "
                        f"(there are: {listed(known)})"
                    )


def _misspelt(words: list[str], known: tuple[str, ...]) -> Iterator[str]:
    """Yields each name in braces that looks like a placeholder, but is none.

    In quotes, braces usually belong to the program, unless they resemble a placeholder.
    """
    for word in words:
        unquoted = QUOTED.sub("_", word)
        for match in _BRACES.finditer(word):
            name = match[1]
            is_refused_later = name.isalpha() and name.islower()
            is_suspect = match[0] in unquoted or name.lower().startswith(known)
            if is_suspect and not (name in known or is_refused_later):
                yield match[0]
