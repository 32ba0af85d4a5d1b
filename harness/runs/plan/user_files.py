"""Finds and reads the scripts, configuration files and clients that a run uses.

These are the files that its options name, and the files near them that they name or import. Only
known kinds of text are read, because a file that is nothing but a key looks like any other.
"""

from __future__ import annotations

import hashlib
import inspect
import os
import re
import shlex
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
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
LONGEST = 16_000
"""How many characters of a file are kept."""
LARGEST_BYTES = 200_000

_OWN_SOURCE = "it is source code of the server"
_OWNER_ONLY = "only its owner may read it"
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
_ASSIGNMENT = re.compile(r"""(?<!\S)(\w+)=["']?([^\s"';]+)""")
_IMPORT = re.compile(r"^[ \t]*(?:from ([\w.]+) import|import ([\w., ]+))", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class File:
    """A file with its secrets. ``left_out`` says why its text must not be shown."""

    path: Path
    part: str
    text: str
    left_out: str = ""

    @property
    def imports(self) -> list[str]:
        """The modules that a Python file imports."""
        found = _IMPORT.findall(self.text) if self.path.suffix == ".py" else ()
        return [it for one, many in found for it in re.findall(r"(?:^|, *)([\w.]+)", one or many)]

    def source(self, redactor: Redactor) -> Source:
        """The file as it is stored."""
        hide = redactor.code if CODE.fullmatch(self.path.suffix) else redactor.configuration
        name, text = clean(path_words(self.path)), hide(self.text)
        digest = hashlib.sha256(text.encode()).hexdigest()[:12]
        if self.left_out == _OWNER_ONLY:
            for value in (self.text.strip(), *_KEY.findall(self.text)):
                redactor.learn({"secret": value})
        if self.left_out in (_OWN_SOURCE, _OWNER_ONLY):
            return Source(name, self.part, left_out=self.left_out, digest=digest)
        if self.left_out:
            redactor.learn({"secret": self.text.strip()})
            return Source(name, self.part, left_out=self.left_out)
        kept = text if len(text) <= LONGEST else text[: text.rfind("\n", 0, LONGEST) + 1]
        return Source(name, self.part, kept, len(text[len(kept) :].splitlines()), digest=digest)


def learn_secrets(spec: RunSpec) -> tuple[list[File], Redactor]:
    """The files of a run, and a redactor with its secrets. This process never prints these."""
    files, redactor = files_of(spec), redactor_for(spec)
    for file in files:
        file.source(redactor)
    # A variable with any name is a secret if it is used as one.
    texts = [spec.server, *(file.text for file in files if not CODE.fullmatch(file.path.suffix))]
    for text in (text for text in texts if "$" in text):
        for variables in (os.environ, dict(_ASSIGNMENT.findall("\n".join(texts)))):
            template = Template(re.sub(r"(\$\{\w+):?[-?][^}]*", r"\1", text))
            redactor.configuration(template.safe_substitute(variables))
    # A plain word may still turn out to be the name of the system.
    REMEMBERED.update(secret for secret in redactor.known if not PLAIN.fullmatch(secret))
    return files, redactor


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
    named, seen = {*paths}, set[Path]()
    for path in paths:
        # Path.is_file would raise an error for a word that is too long to be a path.
        if not os.path.isfile(path) or path.resolve() in seen:  # noqa: PTH113
            continue
        if file := _read(Path(os.path.normpath(path)), part):
            seen.add(path.resolve())
            if len(seen) > MOST_FILES:
                yield File(path, part, "", f"it and any others exceed the {MOST_FILES} files")
                return
            if part == SERVER and path not in named and CODE.fullmatch(path.suffix):
                file = replace(file, left_out=file.left_out or _OWN_SOURCE)
            yield file
            paths += _neighbours(file) if file.left_out in ("", _OWNER_ONLY) else ()


def _neighbours(file: File) -> Iterator[Path]:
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
        return File(path, part, "", "it could not be read")
    if b"\0" in raw:
        return None
    if len(raw) > LARGEST_BYTES:
        return File(path, part, "", f"it has more than {LARGEST_BYTES:,} bytes")
    text = raw.decode(errors="replace").replace("\r\n", "\n")
    if is_private(path):
        return File(path, part, text, _OWNER_ONLY)
    known = CODE.fullmatch(path.suffix) or CONFIGURATION.fullmatch(path.name) or text[:2] == "#!"
    private = (
        not known
        or re.fullmatch(r"\s*[^\s=:]+=*\s*", text)
        or _PRIVATE.search(f"{path.name} {path.resolve().name}")
    )
    return File(path, part, text, "it may be secret" if private else "")
