"""What the search of crash states stores about a finding (docs/crashes.md)."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field, fields
from typing import Any

from harness.core.operations import Complete, Invoke
from harness.core.values import thaw
from harness.core.verdict import CheckResult

CRASH_STATES = "crash-states"
"""The name of the check whose result sums up a search."""
FEWEST_STATES = 10
"""A search that has tried fewer states, and not all, is too short to count."""
CRASH_FILE = "crash.json"
DATA_FILE = "data.tar.gz"
START_FILE = "start-server.sh"


@dataclass(frozen=True, slots=True)
class DiskError:
    """The arguments of :meth:`.crash_states.RecordsFiles.fail`, and its step."""

    name: str
    skip: int
    how: str
    step: int


@dataclass(frozen=True, slots=True)
class Line:
    """A file operation in the picture of a crash. Without a path, it is another event."""

    words: str
    path: str = ""
    fate: str = ""


@dataclass(frozen=True, slots=True)
class Incident:
    """A crash or a disk error that a finding needs, with the events around it."""

    sentence: str
    lines: tuple[Line, ...]


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """The cause of a finding. :class:`.results.causes.CauseTest` explains ``faults``.

    Attributes:
        key: names the repair, and gives the finding its id.
        words: the mistake, and what to do about it.
        repair: for a missing sync, the name of the operations that need it.
        is_of_new_node: whether the server did not serve, but had never acknowledged a write.
        added_syncs: those that simulate the fix in a live run (:class:`harness.core.plan.Plan`).
        former_key: for a missing sync of a folder, the operation that needs it.
        guesses: the keys that it would have had if its test had been cut short.
    """

    title: str
    key: str
    words: str
    faults: tuple[str, ...] = ()
    repair: str = ""
    is_tested: bool = True
    is_of_new_node: bool = False
    added_syncs: tuple[str, ...] = ()
    former_key: str = ""
    guesses: tuple[str, ...] = field(default=(), compare=False)

    @property
    def label(self) -> str:
        """Tells the findings of a search apart. Each operation on a folder has its own evidence."""
        return self.former_key or self.title


@dataclass(frozen=True, slots=True)
class ListedCrash:
    """A finding in the summary of a search. The run's own has no folder.

    Earlier versions did not store ``symptom`` and ``diagnosis``.
    """

    cause: str
    sentence: str
    folder: str
    symptom: str
    diagnosis: Diagnosis | None


def listed_crashes(results: Iterable[CheckResult]) -> list[ListedCrash]:
    """The findings of a search. Empty for other runs."""
    figures = (result.figures for result in results if result.checker == CRASH_STATES)
    listed: Any = thaw(next(figures, {}).get("findings", ()))
    # A stored run can contain any text, so only the folders that a search creates count.
    return [
        ListedCrash(
            cause=entry["cause"],
            sentence=entry["sentence"],
            folder=entry["folder"],
            symptom=entry.get("symptom", ""),
            diagnosis=_diagnosis(entry["diagnosis"]) if "diagnosis" in entry else None,
        )
        for entry in listed
        if re.fullmatch(r"(findings/\d+)?", entry["folder"])
    ]


def _diagnosis(stored: dict[str, Any]) -> Diagnosis:
    """Reads a diagnosis from JSON data. Unknown fields are left out."""
    known = {
        declared.name: stored[declared.name]
        for declared in fields(Diagnosis)
        if declared.name in stored
    }
    for name in ("faults", "added_syncs", "guesses"):
        known[name] = tuple(stored.get(name, ()))
    return Diagnosis(**known)


@dataclass(frozen=True, slots=True)
class StoredCrash:
    """Why a run failed, and how to repeat the server's last life.

    Attributes:
        cause: a text that is the same for all states with this cause, also in other runs.
        advice: sentences about the test of the cause, and the assumption.
        calls, ends: the history up to the crash that left the files of :meth:`data_file`.
        steps, error: what the harness did from then on.
        is_set_up: whether the server had ever served by then.
        seed: that of the calls. Each core searches with its own seed.
        nodes: for a cluster, the node that has crashed, and then its peers in the order of their
            start.
        diagnosis: None in the runs of earlier versions.
    """

    cause: str
    incidents: tuple[Incident, ...]
    advice: tuple[str, ...]
    calls: tuple[Invoke, ...]
    ends: tuple[Complete, ...]
    steps: tuple[str, ...]
    error: DiskError | None = None
    is_set_up: bool = True
    seed: int = 0
    nodes: tuple[str, ...] = ()
    diagnosis: Diagnosis | None = None

    def data_file(self, node: str) -> str:
        """The name of a node's archive.

        A cluster has no :data:`DATA_FILE`, so versions that know only one node refuse to replay it.
        """
        return f"data-{node}.tar.gz" if self.nodes else DATA_FILE
