"""Determines what a suite tests now, so that ``--resume`` can notice a change."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from operator import attrgetter
from pathlib import Path
from typing import Any

from harness.core.cluster.compose_paths import first_path
from harness.core.errors import HarnessError
from harness.core.plan import COMMANDS, REFERENCE, RunSpec
from harness.core.programs import programs_of
from harness.privacy.redaction import Redactor
from harness.reports.words import clean, path_words
from harness.runs.plan.config import of_the_runs
from harness.runs.plan.hosting import Servers
from harness.runs.plan.system import System
from harness.runs.plan.user_files import may_be_secret
from harness.runs.setup.code_files import CodeFiles
from harness.runs.versions import code
from harness.runtime import programs
from harness.series.tested import content_digest, named_files
from harness.suite_results.accepted import FILE as ACCEPTED_FILE
from harness.suite_results.subject import Subject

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


def subject_now(
    config: Path, typed: Mapping[str, Any], specs: Iterable[RunSpec], out: Path
) -> Subject:
    """``typed`` has the options of the command line. ``specs`` are those of the runs."""
    systems = _each_system_once(specs)
    files = CodeFiles((config, out, Path(ACCEPTED_FILE), config.with_name(ACCEPTED_FILE)))
    parts: dict[str, str] = {}
    for spec in systems:
        # If this machine lacks something, the runs say so, or take place on another one.
        with suppress(HarnessError):
            parts |= _add_own_parts(System(spec), files)
        for command in (spec.server_flags, *(getattr(spec, name) for name in COMMANDS)):
            files.add_command(command)
        for path in filter(_is_file, named_files(spec)):
            files.add(path)
    return Subject(
        config=clean(str(config)),
        described=_digest(of_the_runs(config) if config.exists() else {}),
        typed={f"--{name}": _digest(value) for name, value in typed.items()},
        code={clean(path_words(path)): _version(path) for path in sorted(files.found)} | parts,
        images=images_now(systems),
    )


def images_now(specs: Iterable[RunSpec]) -> dict[str, str]:
    """The ids of the user's images, as far as this machine has them."""
    ids: dict[str, str] = {}
    for spec in _each_system_once(specs):
        if spec.is_remote or not (spec.compose or spec.containers):
            continue
        from harness.runtime.docker import compose_config, origins  # Few suites need them.

        with suppress(HarnessError):
            if spec.compose:
                tags = origins.ready_made_images(compose_config.read(spec.compose))
                found = origins.image_ids(filter(None, (*tags, spec.upgrade)))
                ids |= {f"the image {tag}": one for tag, one in found.items()}
            else:
                found = origins.image_ids_of_containers(spec.containers)
                ids |= {f"the image of {name}": one for name, one in found.items()}
    return ids


def _each_system_once(specs: Iterable[RunSpec]) -> list[RunSpec]:
    return [*{_system(spec): spec for spec in specs}.values()]


def _add_own_parts(system: System, files: CodeFiles) -> dict[str, str]:
    """Adds the files that no option names. Returns the digests of the parts that are no files."""
    spec = system.spec
    if system.servers is Servers.COMPOSE:
        from harness.runtime.docker import compose_config, origins  # Few suites need them.

        file, path = compose_config.read(spec.compose), first_path(spec.compose)
        for used in origins.paths_of(file, path.resolve().parent):
            files.add(used)
        return {clean(f"the services of {path}"): _digest(file["services"])}
    if system.servers is Servers.BUILT_IN:
        for program in filter(None, map(programs.find, programs_of(system.target))):
            files.add(program)
        if spec.target == REFERENCE:
            return {"the reference Raft": code()}
    return {}


def _is_file(path: Path) -> bool:
    with suppress(OSError):  # A word may be too long to be a path.
        return path.is_file()
    return False


def _version(path: Path) -> str:
    """With the digest of a short secret, anyone who has the results could guess it."""
    with suppress(OSError):
        if may_be_secret(path):
            return str(path.stat().st_mtime_ns)
    return content_digest(path).hex()[:12]


def _digest(value: object) -> str:
    text = json.dumps(_without_secrets(value), sort_keys=True)
    return hashlib.sha256(text.encode()).hexdigest()[:12]


def _without_secrets(value: object, name: str = "") -> object:
    """A redactor that has learnt nothing gives the same result in each process."""
    if isinstance(value, Mapping):
        return {str(key): _without_secrets(one, str(key)) for key, one in value.items()}
    if isinstance(value, Sequence) and not isinstance(value, str):
        return [_without_secrets(one, name) for one in value]
    return Redactor().command(f"{name}={value}")
