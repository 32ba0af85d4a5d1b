"""Lets Compose resolve the user's project, so that a run tests what ``docker compose up`` starts.

``docker compose config`` prints the merged files with all variables and references resolved.
Compose also resolves its own settings, because they can come from ``.env`` or the environment.

To leave out the override file, set ``COMPOSE_FILE=compose.yaml``. If you repeat ``--compose``, the
harness merges exactly the files that you name.
"""

from __future__ import annotations

import json
import os
import re
import shutil
from collections.abc import Collection, Mapping, Sequence
from copy import deepcopy
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, TypeAlias

from harness.core.cluster.compose_paths import first_path, split_paths, with_override
from harness.core.errors import EnvironmentFailure, UsageError
from harness.core.util.answers import asked_once
from harness.core.util.children import last_lines
from harness.core.util.depth import TOO_DEEP, not_too_deep
from harness.core.util.dry_run import skips
from harness.runtime.docker.compose_nodes import is_active
from harness.runtime.docker.compose_services import with_replicas
from harness.runtime.programs import run

File: TypeAlias = dict[str, Any]
"""A Compose file with all variables and references resolved (https://compose-spec.io)."""

PLUG_IN = "Docker's Compose plug-in (docker-compose-plugin, or on Ubuntu docker-compose-v2)"

_READ_S = 30.0
_SETTINGS = ("COMPOSE_FILE", "COMPOSE_PATH_SEPARATOR", "COMPOSE_PROFILES")
_ONLY_YAML_1_1 = ("tag:yaml.org,2002:value", "tag:yaml.org,2002:timestamp")
"""Compose prints texts such as ``=`` without quotes, because it writes YAML 1.2."""


@cache
def command() -> tuple[str, ...]:
    """The Compose command of this host.

    Raises:
        EnvironmentFailure: there is none that works.
    """
    return asked_once("the Compose command", _find_command)


def _find_command() -> tuple[str, ...]:
    plug_in = run(["docker", "compose", "version"], _READ_S) if shutil.which("docker") else None
    if plug_in and not plug_in.returncode:
        return ("docker", "compose")
    if not shutil.which("docker-compose"):
        # Only Docker's own words tell a missing plug-in from one that is broken or slow.
        state = (
            f"docker compose does not work ({error_in(plug_in.stderr)})"
            if plug_in
            else "there is no Compose command here"
        )
        raise EnvironmentFailure(f"{state}: install {PLUG_IN}, or on Debian docker-compose")
    # Compose 1 needs half a second to start, so a dry run trusts it.
    if not skips("") and (done := run(["docker-compose", "version"], _READ_S)).returncode:
        raise EnvironmentFailure(f"docker-compose does not work: {last_lines(done.stderr, 1)}")
    return ("docker-compose",)


def is_version_1() -> bool:
    """Whether the Compose command is the old one, which is written in Python."""
    return run([*command(), "version", "--short"], _READ_S).stdout.startswith("1.")


def files_of(option: str) -> tuple[str, ...]:
    """The files that Compose merges for a value of ``--compose``, in order.

    Several files are used as they are. A single file stands for the project to which it belongs.

    Raises:
        UsageError: there is no such file.
    """
    paths = split_paths(option)
    for path in paths:
        if not Path(path).is_file():
            raise UsageError(f"{path}: no such file")
    if len(paths) > 1:
        return tuple(dict.fromkeys(paths))
    named = Path(paths[0])
    names = _listed_files(named.parent)
    for folder in (named.parent, Path()):  # Compose may be started in either.
        if named.resolve() in {(folder / name).resolve() for name in names}:
            return tuple(str(folder / name) for name in names)
    return paths if names else with_override(paths[0])


def _listed_files(folder: Path) -> list[str]:
    """The paths in the setting ``COMPOSE_FILE``."""
    dotenv = folder / ".env"
    in_dotenv = dotenv.is_file() and b"COMPOSE_FILE" in dotenv.read_bytes()
    settings = _settings(folder) if in_dotenv or "COMPOSE_ENV_FILES" in os.environ else os.environ
    separator = settings.get("COMPOSE_PATH_SEPARATOR") or os.pathsep
    names = settings.get("COMPOSE_FILE", "").split(separator)
    return [name for name in names if name]


def _settings(folder: Path) -> dict[str, str]:
    """Compose's own settings for a project."""
    return asked_once(("Compose's settings", folder), partial(_ask_for_settings, folder))


def _ask_for_settings(folder: Path) -> dict[str, str]:
    """Compose fills its settings into a file that has nothing else."""
    variables = {name: f"${{{name}:-}}" for name in _SETTINGS}
    services = {"settings": {"image": "none", "environment": variables}}
    with TemporaryDirectory() as temporary:
        path = Path(temporary, "compose.json")
        path.write_text(json.dumps({"services": services}))
        options = ["--project-directory", str(folder), "-p", "settings", "-f", str(path)]
        printed = _config(options, str(folder / ".env"))
    return dict(printed["services"]["settings"]["environment"])


def read(option: str, nodes: Collection[str] = ()) -> File:
    """Reads the project of a value of ``--compose``. Only inactive services keep their profiles.

    Each replica among ``nodes`` becomes a service.

    Raises:
        UsageError: there is no such file, or it is not a Compose file.
        EnvironmentFailure: there is no Compose command.
    """
    paths = files_of(option)
    ask = partial(_config, [word for path in paths for word in ("-f", path)], ", ".join(paths))
    resolved = deepcopy(asked_once(("Compose's project", paths), ask))
    services = resolved.get("services") or {}
    folder = first_path(option).resolve().parent
    if any(service.get("profiles") for service in services.values()):
        _apply_profiles(services, _settings(folder)["COMPOSE_PROFILES"])
    name = re.sub(r"[^a-z0-9_-]", "", folder.name.lower())
    file = {"name": name.lstrip("-_") or "harness"} | resolved
    return with_replicas(file, nodes) if nodes else file


def _config(options: Sequence[str], source: str) -> File:
    """The output of ``docker compose config``. Errors name ``source``."""
    ended = run([*command(), *options, "config"], _READ_S)
    if ended.returncode != 0:
        # Compose 1 is written in Python.
        reason = TOO_DEEP if "RecursionError" in ended.stderr else error_in(ended.stderr)
        raise UsageError(f"{source}: {reason}")
    import yaml

    class Loader(yaml.SafeLoader):
        pass

    for tag in _ONLY_YAML_1_1:
        Loader.add_constructor(tag, lambda _, node: str(node.value))
    try:
        resolved: File = not_too_deep(yaml.load(ended.stdout, Loader))
    except RecursionError:
        raise UsageError(f"{source}: {TOO_DEEP}") from None
    return resolved


def _apply_profiles(services: File, profiles: str) -> None:
    """Compose 1 prints the inactive services too."""
    active = {profile.strip() for profile in profiles.split(",")}
    for service in services.values():
        if not active.isdisjoint(["*", *service.get("profiles", ())]):
            service.pop("profiles", None)
    # Compose starts a service without a dependency that is inactive and not `required`.
    for service in services.values():
        needed = service.get("depends_on")
        if isinstance(needed, Mapping):
            service["depends_on"] = {
                name: how
                for name, how in needed.items()
                if how.get("required", True) or (name in services and is_active(services[name]))
            }


def error_in(output: str) -> str:
    """The last two lines, because the last one alone often says only that something failed."""
    return last_lines(output, 2) or "it printed no error"
