"""The one answer to the question which code runs test, for ``--resume``, ``confirm`` and "new".

It covers the project, the paths that the options name, the installed Python packages, and the
images. A needless difference is better than a missed one, so no rule guesses which files are code.

An image that Compose builds counts by its context and its bases. Its own layers would differ after
each run, because ``COPY . .`` also copies the results.
"""

from __future__ import annotations

import hashlib
import json
import secrets
import stat
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from itertools import islice
from operator import attrgetter
from pathlib import Path

from harness.core.cluster.compose_paths import first_path
from harness.core.errors import HarnessError
from harness.core.plan import COMMANDS, REFERENCE, Plan, RunSpec
from harness.core.programs import programs_of
from harness.privacy.redaction import Redactor
from harness.reports.words import clean, path_words
from harness.runs.plan.config import FILE as CONFIG
from harness.runs.plan.hosting import Servers
from harness.runs.plan.system import System
from harness.runs.plan.user_files import may_be_secret
from harness.runs.setup.project_files import (
    files_in,
    named_paths,
    project_files,
    repository_of,
    tracked,
)
from harness.runs.versions import code
from harness.runtime import programs
from harness.suite_results.accepted import FILE as ACCEPTED
from harness.suite_results.subject import Code

MOST_FILES = 50_000
"""A folder with more files always counts as changed."""
MOST_READ_BYTES = 256 << 20
"""Beyond this total, files count by their size and their time."""

_system = attrgetter(
    *COMMANDS,
    "target",
    "server_flags",
    "compose",
    "containers",
    "kubernetes",
    "plugins",
    "workload",
    "runtime",
)


def digest_now(plan: Plan) -> str:
    """What a failed run with this plan would now store as the digest of its code."""
    return "" if plan.simulated else code_now([plan.spec]).digest


def code_now(specs: Iterable[RunSpec], config: Path | None = None) -> Code:
    """The code that runs with these options would test. The file ``config`` has only options."""
    systems = _each_system_once(specs)
    config = config or Path(next((spec.config for spec in systems), "") or CONFIG)
    folder = config.parent.resolve()
    parts: dict[str, str] = {}
    named = [path for spec in systems for path in named_paths(spec)]
    repository = repository_of(folder)
    # Without either, the current folder has nothing to do with the system.
    listings = [(folder, project_files(folder))] if repository or named else []
    for spec in systems:
        # If this machine lacks something, the runs say so, or take place on another one.
        with suppress(HarnessError):
            parts |= _add_unnamed(System(spec), named, listings)
    listings += [(path, files_in(path) if path.is_dir() else iter([path])) for path in named]
    files: dict[Path, None] = {}
    for top, listed in listings:
        found = [*islice(listed, MOST_FILES + 1)]
        if len(found) > MOST_FILES:
            name = f"perhaps {path_words(top)}, which has over {MOST_FILES:,} files,"
            parts[clean(name)] = secrets.token_hex(6)
        else:
            files |= dict.fromkeys(found)
    for options_file in (folder / config.name, folder / ACCEPTED, Path(ACCEPTED).absolute()):
        files.pop(options_file, None)
    if named:
        parts["the installed Python packages"] = digest_of(_packages())
    public = {*tracked(repository)} if repository else set()
    return Code(dict(_versions(files, public)) | parts, images_now(systems))


def images_now(specs: Iterable[RunSpec]) -> dict[str, str]:
    """The digests of the user's images, as far as this machine has them."""
    digests: dict[str, str] = {}
    for spec in _each_system_once(specs):
        if spec.is_remote or not (spec.compose or spec.containers):
            continue
        from harness.runtime.docker import compose_config, origins  # Few runs need them.

        with suppress(HarnessError):
            if spec.compose:
                tags = *origins.ready_made_images(compose_config.read(spec.compose)), spec.upgrade
                found = origins.contents({f"the image {tag}": tag for tag in tags if tag})
            else:
                found = origins.contents_of_containers(spec.containers)
            digests |= {name: digest_of(content) for name, content in found.items()}
    return digests


def _each_system_once(specs: Iterable[RunSpec]) -> list[RunSpec]:
    return [*{_system(spec): spec for spec in specs}.values()]


def _add_unnamed(
    system: System, named: list[Path], lists: list[tuple[Path, Iterator[Path]]]
) -> dict[str, str]:
    """Adds the files that no option names to ``named`` and ``lists``.

    Returns the digests of the parts that are no files, by their descriptions.
    """
    spec = system.spec
    if system.servers is Servers.COMPOSE:
        from harness.runtime.docker import compose_config, origins  # Few runs need them.

        file, path = compose_config.read(spec.compose), first_path(spec.compose)
        named += origins.paths_of(file, path.resolve().parent)
        for context in origins.contexts_of(file, path.resolve().parent):
            lists.append((context, filter(origins.is_sent(context, named), files_in(context))))
        return {clean(f"the services of {path}"): digest_of(file["services"])}
    if system.servers is Servers.BUILT_IN:
        named += filter(None, map(programs.find, programs_of(system.target)))
        if spec.target == REFERENCE:
            return {"the reference Raft": code()}
    return {}


def _versions(files: Iterable[Path], public: set[Path]) -> Iterator[tuple[str, str]]:
    """Yields the name of each file with a digest of its content, or with its size and time.

    A file outside ``public`` that may be a secret gets no digest, because anyone who has the
    results could guess a short secret from it.
    """
    bytes_left = MOST_READ_BYTES
    for path in files:
        with suppress(OSError):  # git also lists deleted files.
            status = path.stat()
            if not stat.S_ISREG(status.st_mode):
                continue
            version = f"{status.st_size} {status.st_mtime_ns}"
            if status.st_size <= bytes_left and (path in public or not may_be_secret(path)):
                bytes_left -= status.st_size
                version = _content(path, status.st_ino, status.st_ctime_ns)
            yield clean(path_words(path)), version


@lru_cache(maxsize=MOST_FILES)
def _content(path: Path, _inode: int, _changed_ns: int) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()[:12]


def _packages() -> list[str]:
    """The names of their folders have their versions, so no file has to be read."""
    return sorted({path.name for folder in sys.path for path in Path(folder).glob("*.dist-info")})


def digest_of(value: object) -> str:
    """A digest of JSON data that does not depend on its secrets."""
    text = json.dumps(_without_secrets(value), sort_keys=True)
    return hashlib.sha256(text.encode()).hexdigest()[:12]


def _without_secrets(value: object, name: str = "") -> object:
    """Redacts each value of JSON data together with its name.

    Each value gets a new redactor, which gives the same result in each process.
    """
    if isinstance(value, Mapping):
        return {str(key): _without_secrets(one, str(key)) for key, one in value.items()}
    if isinstance(value, Sequence) and not isinstance(value, str):
        return [_without_secrets(one, name) for one in value]
    return Redactor().command(f"{name}={value}")
