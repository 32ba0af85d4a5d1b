"""The findings that a team has accepted, and the rule that decides which runs they cover.

The id of a tested cause stands for one repair, so the id is enough. The id of a guess can be the
same for several defects. So its entry must state a scope, and covers nothing outside it.

A dead server has the id of its message. If its cause was tested, its entry has a scope for the runs
that do not test it, and names the cause as ``tested-cause`` for those that do.

A finding can have several entries, of which one must fit. All races have the same id. Each exit
message of a server, and each rule of an application, is a symptom of its own. These keys do not
limit an entry:

- ``guess``: The entry is for runs with this other id. A suite has counted them as the same finding.
- ``added-syncs``: In runs with power losses, the disks simulate this fix, so that the defect does
  not show again as a guess. Searches of crash states still show it.
- ``avoid``: If no fix can be simulated, a suite that chooses its runs leaves these faults out
  instead. Its searches of crash states still try them. Failed starts are repaired instead, if the
  entry has their messages.
- ``suspects``: See :mod:`harness.store.upgrade.entries`.
- ``rate``: In how many of the runs that could show the finding it has shown, such as ``2/5``.
- ``found-with``: A single run reports the finding as absent only if it has one of these values of
  ``--nemesis``.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, fields, replace

from harness.core.findings import DOES_NOT_START_AGAIN
from harness.core.modes import mode_of
from harness.core.plan import RunSpec
from harness.core.results.causes import RACE
from harness.core.results.crash_findings import Diagnosis
from harness.core.results.finding_ids import id_of
from harness.core.results.findings import Absent, Finding
from harness.core.results.harms import Harm
from harness.core.results.likeness import Likeness, is_milder, likeness
from harness.core.results.sightings import Sighting
from harness.core.run import RunRecord
from harness.core.util.chances import chance_of_none
from harness.core.verdict import Anomaly, Doubt, Sign

FILE = "harness-accepted.toml"
ANY = "any"
"""Among the faults of a scope, it says that the finding needs no fault."""
SCOPE = ("symptoms", "rules", "faults", "nemeses", "workloads", "nodes", "isolation")
"""The fields of an entry that limit it. An empty one sets no limit."""
UNLIKELY = 0.05
"""An absence with at most this chance suggests that a finding is fixed."""
_LOSE_UNSYNCED = frozenset({"crash", "disk", "power"})


@dataclass(frozen=True, slots=True)
class AcceptedEntry:
    """A table ``[[finding]]`` of the file (docs/suite-reference.md). Entries can share an id.

    The module explains the keys that do not limit it.

    Attributes:
        harm: the worst harm that is accepted, as :class:`~.results.findings.Harm` names it.
    """

    id: str
    system: str = ""
    title: str = ""
    reason: str = ""
    harm: str = ""
    guess: str = ""
    tested_cause: str = field(default="", kw_only=True)
    found_with: tuple[str, ...] = ()
    rate: str = field(default="", kw_only=True, compare=False)
    added_syncs: tuple[str, ...] = field(default=(), kw_only=True)
    avoid: tuple[str, ...] = ()
    suspects: tuple[str, ...] = field(default=(), kw_only=True)
    symptoms: tuple[str, ...] = ()
    rules: tuple[str, ...] = field(default=(), kw_only=True)
    faults: tuple[str, ...] = ()
    nemeses: tuple[str, ...] = ()
    workloads: tuple[str, ...] = ()
    nodes: tuple[int, ...] = ()
    isolation: tuple[str, ...] = ()

    def misses(self, finding: Finding, seen: Sighting) -> str:
        """Why the entry does not cover a sighting of its finding, as a clause. Empty if it does."""
        if self._is_exceeded_by(finding):
            return f"it was accepted for “{self.harm}”, and now shows “{finding.harm.value}”"
        has_scope = self.symptoms and (self.faults or self.nemeses)
        if not (has_scope or is_specific(finding, seen)):
            return "its entry states no scope, which only a tested repair can replace"
        return (
            self._misses_symptom(finding, seen)
            or self._misses_rule(seen)
            or self._misses_fault(finding, seen)
            or self._misses_option(seen)
        )

    def _misses_symptom(self, finding: Finding, seen: Sighting) -> str:
        """Why the entry's symptoms do not cover a sighting. Empty if they do.

        If the entry and the finding both name a tested cause, the cause decides instead.
        """
        if self.tested_cause and finding.tested_id:
            is_same = self.tested_cause in finding.ids
            return "" if is_same else "it was accepted for another tested cause"
        if self.symptoms and not any(stands_for(symptom, seen) for symptom in self.symptoms):
            return f"its scope lacks the symptom “{seen.symptom}”"
        return ""

    def _misses_rule(self, seen: Sighting) -> str:
        if self.rules and seen.rule and seen.rule not in self.rules:
            return f"its scope lacks the rule “{seen.rule}”"
        return ""

    def _misses_fault(self, finding: Finding, seen: Sighting) -> str:
        """Why the entry's faults do not cover a sighting. Empty if they do."""
        faults = {ANY, *seen.faults}
        if seen.exit_message and self.id != finding.tested_id:
            # A search has only its own crash, but its test says which other faults can do the same.
            faults.update(finding.faults)
        if self.faults and faults.isdisjoint(self.faults):
            return f"its scope needs the fault {' or '.join(self.faults)}"
        return ""

    def _misses_option(self, seen: Sighting) -> str:
        """Names the first option of a sighting's run that the entry's scope lacks, if any."""
        limits: dict[str, tuple[object, Sequence[object]]] = {
            "nemesis": (seen.nemesis, [*map(_in_order, self.nemeses)]),
            "workload": (seen.workload, self.workloads),
            "nodes": (seen.nodes, self.nodes),
            "isolation": (seen.isolation, self.isolation),
        }
        for option, (value, allowed) in limits.items():
            if allowed and value not in allowed:
                return f"its scope lacks --{option} {value}".rstrip()
        return ""

    def _is_exceeded_by(self, finding: Finding) -> bool:
        return bool(self.harm) and finding.harm.rank < Harm(self.harm).rank

    @property
    def ids(self) -> set[str]:
        """The ids by which runs know its finding."""
        return {self.id, self.guess, self.tested_cause} - {""}

    @property
    def failed_starts(self) -> tuple[str, ...]:
        """Its symptoms that have the message of a server that does not start. Runs repair these."""
        return tuple(filter(_is_failed_start, self.symptoms))

    @property
    def avoided(self) -> tuple[str, ...]:
        """The faults that a suite leaves out for it."""
        return () if self.symptoms and self.failed_starts == self.symptoms else self.avoid

    def is_about(self, spec: RunSpec) -> bool:
        """Whether it may be about the system of a run. A user's own entry may not name one."""
        return self.system in ("", spec.target, system_of(spec))

    def can_show_in(self, spec: RunSpec) -> bool:
        """Whether a run has the options that have shown the finding, as far as they are known."""
        if self.added_syncs:
            return self.is_about(spec) and mode_of(spec).tries_many_states
        nemeses = [*map(_in_order, self.found_with or self.nemeses)]
        return (
            self.is_about(spec)
            and (not nemeses or nemesis_of(spec) in nemeses)
            and (not self.workloads or spec.workload_name in self.workloads)
        )

    def chance_to_miss(self, runs: int) -> float:
        """The chance that this many runs lack a finding whose rate has not changed."""
        if not self.rate:
            return 1.0
        found, tried = map(int, self.rate.split("/"))
        return chance_of_none(found, tried, runs)

    def text(self) -> str:
        """The entry as TOML."""
        values = ((key.name, getattr(self, key.name)) for key in fields(self))
        lines = (f"{name.replace('_', '-')} = {_toml(value)}" for name, value in values if value)
        return "\n".join(["[[finding]]", *lines, ""])


@dataclass(frozen=True, slots=True)
class Accepted:
    """The entries of the user's file. Objects of this class can be sent to another process."""

    entries: tuple[AcceptedEntry, ...] = ()

    def of_system(self, spec: RunSpec) -> list[AcceptedEntry]:
        """The entries that may be about the system of a run."""
        return [entry for entry in self.entries if entry.is_about(spec)]

    def concerns(self, spec: RunSpec) -> bool:
        """Whether an entry may be about the system of a run."""
        return bool(self.of_system(spec))

    def added_syncs(self, spec: RunSpec) -> set[str]:
        """The syncs that simulate the fixes of the accepted findings of a run's system."""
        return {name for entry in self.of_system(spec) for name in entry.added_syncs}

    def judge(self, finding: Finding) -> Finding:
        """Returns the finding with the user's reason, or else with what its scope lacks.

        It is accepted if an entry covers each of its sightings. It then takes the id and the
        reason of the entry that covers the first sighting.
        """
        finding = replace(finding, accepted="", outside="")
        entries = [entry for entry in self.entries if finding.ids & entry.ids]
        if not (entries and finding.sightings):
            return finding
        covering = []
        for seen in finding.sightings:
            objections = [entry.misses(finding, seen) for entry in entries]
            if all(objections):
                last_entry = entries[-1]
                has_main_id = finding.id in last_entry.ids
                return replace(finding, outside=objections[-1] if has_main_id else "")
            first_without_objection = objections.index("")
            covering.append(entries[first_without_objection])
        first = covering[0]
        title = first.title if first.guess and first.title else finding.title
        return replace(finding, id=first.id, title=title, accepted=first.reason)

    def reason_for(self, doubt: Doubt, spec: RunSpec) -> str:
        """Why a doubt is accepted. Empty if it is not. An accepted loss explains missing copies."""
        entries = [entry for entry in self.entries if entry.id == doubt.id]
        if doubt.kind is Sign.FEW_COPIES:
            entries += (entry for entry in self.of_system(spec) if entry.harm == Harm.LOST.value)
        return entries[0].reason if entries else ""

    def absent(self, shown: Iterable[Finding], tested: Sequence[RunSpec]) -> list[Absent]:
        """Lists the accepted findings of the tested systems that are not among the ``shown`` ones.

        ``tested`` has the options of each conclusive run. A finding is sought if one of these runs
        could have shown it. It is gone if they are unlikely to have missed it by chance.
        """
        ids = {finding.id for finding in shown}
        present = {entry.id for entry in self.entries if ids & entry.ids}
        sought: set[str] = set()
        gone: set[str] = set()
        for entry in self.entries:
            if runs := sum(self._can_show(entry, spec) for spec in tested):
                sought.add(entry.id)
                if entry.chance_to_miss(runs) <= UNLIKELY:
                    gone.add(entry.id)
        titles = {
            entry.id: entry.title for entry in self.entries if any(map(entry.is_about, tested))
        }
        return [
            Absent(entry_id, title, is_sought=entry_id in sought, is_gone=entry_id in gone)
            for entry_id, title in titles.items()
            if entry_id not in present
        ]

    def _can_show(self, entry: AcceptedEntry, spec: RunSpec) -> bool:
        """Whether a run can show the finding of an entry.

        The simulated fix of one entry may also remove the failure of another one, if that failure
        needs the loss of unsynced data. Only a search of crash states then still shows it.
        """
        if not entry.can_show_in(spec):
            return False
        if _LOSE_UNSYNCED.isdisjoint((*entry.faults, *entry.avoid)):
            return True
        return mode_of(spec).tries_many_states or not self.added_syncs(spec)


NOTHING = Accepted()


@dataclass(frozen=True, slots=True)
class Named:
    """A finding with the evidence from which it got its id.

    Attributes:
        origin: the finding of the same run from which it follows.
    """

    finding: Finding
    record: RunRecord
    anomaly: Anomaly
    diagnosis: Diagnosis | None = None
    origin: Named | None = None


def system_of(spec: RunSpec) -> str:
    """The name of a run's system in ids and entries. It is the same in each checkout."""
    return spec.stable_name or spec.target


def is_specific(finding: Finding, seen: Sighting) -> bool:
    """Whether the id of a finding stands for one repair. All races have the same id."""
    return finding.is_tested and seen.cause != RACE


def fix_of(finding: Finding) -> tuple[str, ...]:
    """The syncs that other runs add, so that they do not show a finding again.

    If only a new node has suffered, a worse harm must still show.
    """
    return finding.missing_syncs if finding.is_tested and finding.harm is not Harm.NEW_NODE else ()


def nemesis_of(spec: RunSpec) -> str:
    """The value of ``--nemesis`` as a scope has it."""
    return _in_order(",".join(spec.asked_nemeses)) or "none"


def _is_failed_start(symptom: str) -> bool:
    seen = Sighting.from_symptom(symptom)
    return seen.kind == DOES_NOT_START_AGAIN and bool(seen.exit_message)


def _in_order(nemeses: str) -> str:
    return ",".join(sorted(name.strip() for name in nemeses.split(",") if name))


def stands_for(symptom: str, seen: Sighting) -> bool:
    """Whether a symptom in a scope covers a sighting. A milder sighting needs a known cause."""
    known = Sighting.from_symptom(symptom, seen.cause)
    if likeness(known, seen) is Likeness.SAME_KIND:
        return True
    return bool(seen.cause) and is_milder(known, seen)


def _toml(value: str | int | Sequence[str | int]) -> str:
    if isinstance(value, str):
        return f'"{"".join(_escaped(value))}"'
    return str(value) if isinstance(value, int) else f"[{', '.join(map(_toml, value))}]"


def _escaped(text: str) -> Iterator[str]:
    """The letters of a TOML string. It cannot hold a surrogate, which stands for a wrong byte."""
    for letter in text.encode(errors="replace").decode():
        if letter in '"\\\n\t':
            yield json.dumps(letter)[1:-1]
        else:
            yield letter if letter.isprintable() else f"\\U{ord(letter):08x}"


def with_id(doubt: Doubt, spec: RunSpec) -> Doubt:
    """Users commit this id, so its key must never change."""
    return replace(doubt, id=id_of(system_of(spec), f"doubt: {doubt.kind}: {doubt.detail}"))
