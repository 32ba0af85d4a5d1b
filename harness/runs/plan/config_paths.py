"""Finds the files that a ``harness.toml`` names, so that it means the same from every folder.

A name without such a file stays as it is. It may be a file of the current folder, or no file.
"""

from __future__ import annotations

import os
import shlex
from contextlib import suppress
from pathlib import Path
from typing import Any

from harness.core.cluster.compose_paths import join_paths
from harness.core.cluster.service_commands import is_heading
from harness.core.util.shell_words import in_one_line, with_words, written_words
from harness.runs.plan.misspellings import warn
from harness.runs.plan.plugins import names_a_class, names_an_application

_OF_NODES = ("server", "upgrade", "rejoin", "maelstrom", "embedded")
"""Commands that run in a node's folder, where only a whole argument stands for a user's file."""
_OF_THIS_HOST = ("client", "ssh", "kubectl")
"""Commands that run in the current folder. They also find folders, and paths after a ``=``."""


def beside(config: Path, key: str, option: str, value: Any) -> Any:
    """The value of a key, with its paths as seen from the current folder."""
    folder, text = config.parent, str(value)
    if option == "compose" and isinstance(value, list):
        return join_paths(str(folder / str(file)) for file in value)
    is_class = (option == "embedded" and names_a_class(text)) or (
        option == "workload" and names_an_application(text)
    )
    if is_class or key in ("target.compose", "client.file"):
        return str(folder / text)
    if folder.resolve() == Path.cwd():
        return value
    if option == "plugin" and isinstance(value, list):
        return [_path(str(file), config) for file in value]
    if not isinstance(value, str):
        return value  # The option reports its wrong type.
    if option in ("plugin", "kubernetes"):
        return _path(text, config)
    if option in ("target", "client") and names_a_class(text):
        file, colon, name = text.partition(":")
        return _path(file, config) + colon + name
    if option in (*_OF_NODES, *_OF_THIS_HOST, "server-flags"):
        with suppress(ValueError):  # The option reports its open quote.
            return _command(in_one_line(text), option, config)
    return value


def _command(command: str, option: str, config: Path) -> str:
    """The command with its paths as seen from the current folder.

    The other words keep their quotes, because warnings about a shell's syntax need them.
    """
    changed = []
    is_program = option != "server-flags"
    for written, word in zip(written_words(command), shlex.split(command), strict=True):
        found = word
        if option in _OF_THIS_HOST and "=" in word:
            name, _, path = word.rpartition("=")
            found = f"{name}={_path(path, config, may_be_folder=True)}"
        elif "/" in word or not is_program:  # Other programs are on the PATH.
            found = _path(word, config, may_be_folder=option in _OF_THIS_HOST)
        changed.append(written if found == word else shlex.quote(found))
        is_program = is_heading(word)
    return with_words(command, changed)


def _path(text: str, config: Path, *, may_be_folder: bool = False) -> str:
    """The path beside ``config`` that a text names. If there is none, the text itself."""
    path = config.parent / text
    # A plain word, such as a subcommand, may have the name of a folder by chance.
    exists = os.path.exists if may_be_folder and ("/" in text or text == ".") else os.path.isfile
    if Path(text).is_absolute() or not exists(path):
        return text
    if os.path.isfile(text) and not path.samefile(text):  # noqa: PTH113 (it may be too long)
        warn(f"{config}: {text} means {path}, and not the file in the current folder.")
    return str(path)
