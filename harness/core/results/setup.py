"""What a bug report needs besides the history: the tested set-up, and the results of other runs."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from harness.core.results.reduction import Reduction

SERVER, CLIENT = "server", "client"
"""What a file belongs to."""

REPLAYS, CALLS, SEEDS, SUITE, SHRUNK = "replays", "calls", "seeds", "suite", "shrunk"
"""The ways in which a run is repeated. ``CALLS`` are replays with the calls of a run whose plan
leaves them to chance."""


@dataclass(frozen=True, slots=True)
class Source:
    """A file of the user. Its text is not stored, because no search finds all secrets in it.

    ``digest`` identifies the text at the start of the run. It is empty if the file was not read, or
    may be nothing but a secret, which anyone could then guess.
    """

    name: str
    part: str
    digest: str = ""
    # Only runs of 0.8.0 and earlier have these three fields. No report shows them.
    text: str = ""
    more_lines: int = 0
    left_out: str = ""


@dataclass(frozen=True, slots=True)
class Setup:
    """The content of setup.json. Only a run with a violation has commands and packages.

    Attributes:
        programs: the size and the time of each program that the first node ran, by its name.
        wall_ns: the wall clock at the start of the load, which relates logs to the history.
        commands: how a supplied target started its first node.
        packages: the packages or images of the servers, with their versions.
        drivers: the Python packages that the client imports, with their versions.
        guest_kernel: the release of the kernel in the emulated machine, if there was one.
        has_detector: whether one of these programs is known to have a sanitizer.
        code: the digest of the tested code. Only a failed run on real nodes has it.
        echoes: the file, offset and length at which the run's folder repeats a secret. So reports
            can hide it, although it is not stored here.
    """

    files: tuple[Source, ...] = ()
    programs: Mapping[str, str] = field(default_factory=dict)
    wall_ns: int | None = None
    commands: tuple[str, ...] = ()
    packages: tuple[str, ...] = ()
    drivers: tuple[str, ...] = ()
    echoes: tuple[tuple[str, int, int], ...] = ()
    guest_kernel: str = ""
    has_detector: bool = False
    code: str = ""

    def matches(self, other: Setup) -> bool:
        """Whether no file and no program has changed. A helper may run in only one of the runs."""
        same = all(other.programs.get(name, it) == it for name, it in self.programs.items())
        return same and [it.digest for it in self.files] == [it.digest for it in other.files]


@dataclass(frozen=True, slots=True)
class Repeats:
    """The content of repeats.json.

    Attributes:
        counts: for each way of repeating, the number of runs with the violation, and of all runs.
        smallest: the folder of the run that ``harness shrink`` made of this one.
        steps: the faults and calls of that run.
        reduction: for a walk on real nodes, its own reduced run, or the one that was made of it.
        rounds: how often the replays took the steps of their walk at most, or 1 without a walk. It
            is 0 if version 0.7.0 has counted them.
        patience_s: how long the replays waited for a recovery, if the run itself waits longer.
        finding: the id of the finding that they are about. Empty for that of the run's headline.
    """

    counts: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    smallest: str = ""
    steps: tuple[str, ...] = ()
    reduction: Reduction | None = None
    rounds: int = 0
    finding: str = ""
    patience_s: float = 0.0
