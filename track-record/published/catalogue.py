"""Reads a list's ``*/bugs.toml``: the bugs, and the versions that have or lack them."""

from __future__ import annotations

import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

SYSTEMS = Path(__file__).with_name("systems")
"""The clusters that the harness was tuned on, with their known bugs."""
BLIND = SYSTEMS.with_name("blind-3")
"""Ten bugs that were chosen by their reports alone. Only those with a proof are counted."""
CONFIG = "harness.toml"


@dataclass(frozen=True)
class Version:
    """A deployment of one version, which gets one suite.

    ``origin`` is as for ``harness get``. ``host:NAME@VERSION`` is an installed Debian package, and
    ``own:NAME@VERSION`` is installed by the target.
    """

    folder: Path
    origin: str
    drivers: tuple[str, ...]

    @property
    def number(self) -> str:
        return self.origin.partition("@")[2]

    @property
    def name(self) -> str:
        source = "" if self.folder.parent == SYSTEMS else f"+{self.folder.parent.name}"
        return f"{self.folder.name}@{self.number}{source}"


@dataclass(frozen=True)
class Bug:
    """An entry of ``bugs.toml``. The suite never sees it.

    Attributes:
        evidence: regular expressions that must all match in one run with a violation.
        crash: replaces them for a finding of ``crash:every``, whose ``crash.json`` it must match.
        also_in: other origins that are known to have the bug.
        confirmed_by: for a bug without a report, the script that shows it without the harness.
        proof: the function in ``proofs/FOLDER.py`` that makes the bug occur in this set-up.
        unproven: for a bug of ``blind-3`` without a proof, the reason. Such a bug is not counted.
        needs: what the harness would need to find the bug.
        tuned: whether the bug is in the table of the bugs that the search was tuned on.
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
    confirmed_by: str = ""
    proof: str = ""
    unproven: str = ""
    needs: str = ""
    tuned: bool = False

    @property
    def title(self) -> str:
        return f"{self.system} {self.affected.number}, {self.name}"

    def is_in(self, version: Version) -> bool:
        origins = (self.affected.origin, *self.also_in)
        return version.folder == self.affected.folder and version.origin in origins


def bugs(systems: Path = SYSTEMS) -> Iterator[Bug]:
    for path in sorted(systems.glob("*/bugs.toml")):
        file = tomllib.loads(path.read_text())
        drivers = tuple(file.get("drivers", ()))
        for entry in file.get("bug", ()):
            for key in entry.keys() & {"affected", "fixed"}:
                entry[key] = Version(path.parent, entry[key], drivers)
            yield Bug(file["system"], **entry)


def counted_bugs() -> dict[str, list[Bug]]:
    """The bugs of each table. The other known bugs only explain failed runs."""
    return {
        "tuned": [bug for bug in bugs() if bug.tuned],
        BLIND.name: [bug for bug in bugs(BLIND) if bug.proof],
    }


def known_bugs() -> list[Bug]:
    return [*bugs(), *bugs(BLIND)]
