"""Reads a list's ``*/bugs.toml``: the bugs, and the versions that have or lack them."""

from __future__ import annotations

import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

SYSTEMS = Path(__file__).with_name("systems")
"""The bugs that the harness was tuned on from the start."""
LISTS = {folder.name: folder for folder in (SYSTEMS, *sorted(SYSTEMS.parent.glob("blind-*")))}


@dataclass(frozen=True)
class Version:
    """A deployment of one version, which gets one suite.

    ``origin`` is as for ``harness get``. ``host:NAME@VERSION`` is an installed Debian package, and
    ``own:NAME@VERSION`` is installed by the target.
    """

    folder: Path
    config: str
    origin: str
    drivers: tuple[str, ...]

    @property
    def number(self) -> str:
        return self.origin.partition("@")[2]

    @property
    def name(self) -> str:
        config = "" if self.config == "harness.toml" else f"-{Path(self.config).stem}"
        source = "" if self.folder.parent == SYSTEMS else f"+{self.folder.parent.name}"
        return f"{self.folder.name}{config}@{self.number}{source}"


@dataclass(frozen=True)
class Bug:
    """An entry of ``bugs.toml``. The suite never sees it.

    Attributes:
        evidence: regular expressions that must all match in one run with a violation.
        crash: replaces them for a finding of ``crash:every``, whose ``crash.json`` it must match.
        also_in: other origins that are known to have the bug.
        documented: whether the vendor documents this behaviour, so that it does not count.
        confirmed_by: for a bug without a report, the script that shows it without the harness.
        needs: what the harness would need to find the bug.
        tuned: for a bug of a blind list, whether the harness has since learnt from it.
    """

    system: str
    name: str
    harm: str
    affected: Version
    fixed: Version | None = None
    url: str = ""
    evidence: Mapping[str, str] = field(default_factory=dict)
    crash: str = ""
    also_in: Sequence[str] = ()
    documented: bool = False
    confirmed_by: str = ""
    needs: str = ""
    tuned: bool = False

    def is_in(self, version: Version) -> bool:
        origins = (self.affected.origin, *self.also_in)
        is_deployed = version.config == self.affected.config or not self.documented
        return version.folder == self.affected.folder and version.origin in origins and is_deployed


def bugs(systems: Path = SYSTEMS) -> Iterator[Bug]:
    for path in sorted(systems.glob("*/bugs.toml")):
        file = tomllib.loads(path.read_text())
        for entry in file.get("bug", ()):
            config, drivers = entry.pop("config", "harness.toml"), tuple(file.get("drivers", ()))
            for key in entry.keys() & {"affected", "fixed"}:
                entry[key] = Version(path.parent, config, entry[key], drivers)
            yield Bug(file["system"], **entry)


def tuned_bugs() -> list[Bug]:
    """The bugs that the harness was tuned on. Blind lists keep theirs, to document their scores."""
    learnt = [bug for folder in LISTS.values() for bug in bugs(folder) if bug.tuned]
    versions = {bug.affected for bug in learnt}
    others = (bug for folder in LISTS.values() for bug in bugs(folder) if bug.confirmed_by)
    tuned = [*bugs(), *learnt, *(bug for bug in others if bug.affected in versions)]
    return sorted(tuned, key=lambda bug: bug.system.lower())
