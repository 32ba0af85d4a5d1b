"""Finds and reads the scripts, configuration files and clients that a run uses.

These are the files that its options name, and the files near them that they name or import. A run
stores only their names and hashes. Their texts tell it which secrets to hide in logs and errors.
"""

from __future__ import annotations

import hashlib
import inspect
import os
import re
import shlex
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path
from string import Template

from harness.core.cluster.compose_paths import first_path, split_paths, with_override
from harness.core.plan import RunSpec
from harness.core.results.setup import CLIENT, SERVER, Source
from harness.core.util.files import is_private
from harness.privacy.public import redactor_for
from harness.privacy.redaction import NAME, PLAIN, REMEMBERED, Redactor
from harness.reports.words import clean, path_words
from harness.runs.plan.plugins import CLIENT_CLASSES

MOST_FILES = 12
"""The limit for the servers, and again for the client."""
LARGEST_BYTES = 200_000

_KEY = re.compile(
    r"""(?m)(?:^|[\s=:"'])(?=[^\s="']*[A-Za-z]-?\d)([^\s=:"'()]{8,}=*)(?=["']|\s*$)"""
)
"""A value with letters and digits. In a private file, it counts as a secret under any name."""
CODE = re.compile(r"\.(py|[cm]?js|ts|go|rs|java|kt|rb|php|cs|c|cc|cpp|lua|pl|exs?|clj)")
CONFIGURATION = re.compile(
    r".*\.((ba)?sh|conf|config|cfg|cnf|ini|toml|ya?ml|json|xml|hcl|properties|sql)(\.\w+)?"
    r"|Dockerfile.*"
)
_PRIVATE = re.compile(rf"(?i){NAME}|\b(env|keys?|pem|acl|creds)\b")
_STRING = re.compile(r"""(["'`]).*\w.*\1""")
_ASSIGNMENT = re.compile(r"""(?<!\S)(\w+)=["']?([^\s"';]+)""")
_IMPORT = re.compile(r"^[ \t]*(?:from ([\w.]+) import|import ([\w., ]+))", re.MULTILINE)


class Kind(Enum):
    """What is known about the secrets in a file."""

    ORDINARY = auto()
    OWNER_ONLY = auto()
    """Only its owner may read it, so any value can be a secret."""
    OPAQUE = auto()
    """It was not read, or its whole text may be a secret."""


@dataclass(frozen=True, slots=True)
class File:
    """A file with its secrets."""

    path: Path
    part: str
    text: str = ""
    kind: Kind = Kind.OPAQUE

    @property
    def imports(self) -> list[str]:
        """The modules that a Python file imports."""
        found = _IMPORT.findall(self.text) if self.path.suffix == ".py" else ()
        return [it for one, many in found for it in re.findall(r"(?:^|, *)([\w.]+)", one or many)]

    def source(self, redactor: Redactor) -> Source:
        """What a run stores of the file. The redactor learns its secrets."""
        hide = redactor.code if CODE.fullmatch(self.path.suffix) else redactor.configuration
        name, text = clean(path_words(self.path)), hide(self.text)
        if self.kind is Kind.OPAQUE:
            redactor.learn({"secret": self.text.strip()})
            return Source(name, self.part)
        if self.kind is Kind.OWNER_ONLY:
            for value in (self.text.strip(), *_KEY.findall(self.text)):
                redactor.learn({"secret": value})
        return Source(name, self.part, hashlib.sha256(text.encode()).hexdigest()[:12])


def learn_secrets(spec: RunSpec) -> tuple[list[File], Redactor]:
    """The files of a run, and a redactor with its secrets. This process never prints these."""
    files, redactor = files_of(spec), redactor_for(spec)
    for file in files:
        file.source(redactor)
    # A variable with any name is a secret if it is used as one.
    texts = [spec.server, *(file.text for file in files if not CODE.fullmatch(file.path.suffix))]
    for text in texts:
        if "$" not in text:
            continue
        without_defaults = re.sub(r"(\$\{\w+):?[-?][^}]*", r"\1", text)  # ${A:-b} becomes ${A}
        for variables in (os.environ, dict(_ASSIGNMENT.findall("\n".join(texts)))):
            redactor.configuration(Template(without_defaults).safe_substitute(variables))
    # A plain word may still turn out to be the name of the system.
    REMEMBERED.update(secret for secret in redactor.known if not PLAIN.fullmatch(secret))
    return files, redactor


def quoted_code(files: Iterable[File], logs: Iterable[Path]) -> set[str]:
    """The lines of code that logs repeat, as tracebacks do, if they have a string.

    They count as secrets, because any string can be one.
    """
    texts = (file.text for file in files if CODE.fullmatch(file.path.suffix))
    lines = {line.strip() for text in texts for line in text.splitlines() if _STRING.search(line)}
    found: set[str] = set()
    if not lines:
        return found
    for log in logs:
        with suppress(OSError), log.open(encoding="utf-8", errors="replace") as output:
            found |= lines.intersection(map(str.strip, output))
    return found


def files_of(spec: RunSpec) -> list[File]:
    """The files of the servers, and then those of the client."""
    commands = (spec.server, spec.upgrade, spec.rejoin, spec.maelstrom)
    servers = [it for option in (spec.kubernetes, *commands) for it in _named(option)]
    if spec.compose:
        servers[:0] = [
            Path(file) for path in split_paths(spec.compose) for file in with_override(path)
        ]
        servers += [first_path(spec.compose).parent / it for it in (".env", "Dockerfile")]
    clients = [
        it for option in (spec.client, spec.workload, *spec.plugins) for it in _named(option)
    ]
    return [*_with_neighbours(servers, SERVER), *_with_neighbours(clients, CLIENT)]


def _named(option: str) -> Iterator[Path]:
    """The parts of an option that may be paths, as in ``--config=a.toml`` and ``shop.py:Shop``."""
    if option in CLIENT_CLASSES:
        with suppress(TypeError, OSError):  # The class was typed into an interpreter.
            yield Path(inspect.getfile(CLIENT_CLASSES[option]))
    elif option:
        yield Path(option.partition(":")[0])
        with suppress(ValueError):  # The option is a path with a quote.
            for word in shlex.split(option):
                yield from map(Path, (word.rpartition("=")[2], *re.split(r"[\s=:,;]+", word)))


def _with_neighbours(paths: list[Path], part: str) -> Iterator[File]:
    """Yields the files at ``paths``, and those that they name. The list grows during the loop."""
    named = {*paths}
    seen: set[Path] = set()
    for path in paths:
        # Path.is_file would raise an error for a word that is too long to be a path.
        if not os.path.isfile(path) or path.resolve() in seen:  # noqa: PTH113
            continue
        if file := _read(Path(os.path.normpath(path)), part):
            seen.add(path.resolve())
            if len(seen) > MOST_FILES:
                yield File(path, part)
                return
            yield file
            # The source of a server would lead to its whole project.
            is_server_source = part == SERVER and path not in named and CODE.fullmatch(path.suffix)
            if file.kind is Kind.OWNER_ONLY or (
                file.kind is Kind.ORDINARY and not is_server_source
            ):
                paths += _neighbours(file)


def _neighbours(file: File) -> Iterator[Path]:
    """Yields the paths in a file's folder that the file may import or name."""
    folder = file.path.parent
    for module in file.imports:
        yield folder / f"{module.strip('.').replace('.', '/')}.py"
    without_comments = re.sub(r"(?m)^[ \t]*#.*", "", file.text)
    for word in dict.fromkeys(re.findall(r"[\w./-]+", without_comments)):
        if "." in word:
            # A script names its own folder in many ways, such as $here/ and $(dirname $0)/.
            for path in (folder / word, folder / word.partition("/")[2]):
                if path.absolute().is_relative_to(folder.absolute()):
                    yield path


def may_be_secret(path: Path) -> bool:
    """Whether a file that is no source code has the name or the mode of a secret."""
    return not CODE.fullmatch(path.suffix) and bool(is_private(path) or _PRIVATE.search(path.name))


def _read(path: Path, part: str) -> File | None:
    """Reads a file. None if it is a program or other binary data."""
    try:
        with path.open("rb") as file:
            raw = file.read(LARGEST_BYTES + 1)
    except OSError:
        return File(path, part)
    if b"\0" in raw:
        return None
    if len(raw) > LARGEST_BYTES:
        return File(path, part)
    text = raw.decode(errors="replace").replace("\r\n", "\n")
    if is_private(path):
        return File(path, part, text, Kind.OWNER_ONLY)
    is_known_type = (
        CODE.fullmatch(path.suffix) or CONFIGURATION.fullmatch(path.name) or text.startswith("#!")
    )
    is_opaque = (
        not is_known_type
        or re.fullmatch(r"\s*[^\s=:]+=*\s*", text)  # a single word, such as a password
        or _PRIVATE.search(f"{path.name} {path.resolve().name}")
    )
    return File(path, part, text, Kind.OPAQUE if is_opaque else Kind.ORDINARY)
