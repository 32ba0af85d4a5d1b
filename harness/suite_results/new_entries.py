"""Makes the entries with which ``harness accept`` covers a finding."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from harness.core.findings import Family, family_of
from harness.core.plan import RunSpec
from harness.core.results.findings import Finding
from harness.core.results.harms import Harm, worst_harm
from harness.core.results.sightings import Sighting
from harness.suite_results.accepted import ANY, AcceptedEntry, fix_of, is_specific


def entries_for(
    system: str, finding: Finding, shown: Sequence[Finding], reason: str, faults: Sequence[str] = ()
) -> list[AcceptedEntry]:
    """The narrowest entries that cover what runs have ``shown`` of a finding.

    ``faults`` is the user's scope for the runs without a tested cause.
    """
    if finding.doubt:
        return [AcceptedEntry(finding.id, system=system, title=finding.title, reason=reason)]
    merged: dict[AcceptedEntry, AcceptedEntry] = {}
    named = AcceptedEntry(finding.id, system=system, title=finding.title, reason=reason)
    # Runs with a tested cause come first, and then those with the finding's own id.
    for run in sorted(shown, key=lambda run: (not run.is_tested, run.id != finding.id)):
        unlimited = _for_run(named, worst_harm(finding.harm, run.harm), run)
        for seen in run.sightings:
            entry = _for_sighting(unlimited, run, seen, faults)
            other_fields = replace(entry, **dict.fromkeys(_MERGED, ()))  # type: ignore[arg-type]
            merged[other_fields] = _union(merged.get(other_fields, entry), entry)
    return [*merged.values()]


def _for_run(entry: AcceptedEntry, harm: Harm, run: Finding) -> AcceptedEntry:
    """Adds the ids and the repair that one run has given the finding."""
    entry = replace(entry, harm=harm.value, guess="" if run.id == entry.id else run.id)
    if run.is_tested and harm is not Harm.NEW_NODE:
        syncs = fix_of(run)
        entry = replace(entry, added_syncs=syncs, avoid=() if syncs else run.faults)
    if run.tested_id not in ("", entry.id):
        entry = replace(entry, tested_cause=run.tested_id)
    return entry


def _for_sighting(
    entry: AcceptedEntry, run: Finding, seen: Sighting, faults: Sequence[str]
) -> AcceptedEntry:
    """Adds a scope, unless the id stands for one repair."""
    entry = replace(entry, found_with=(seen.nemesis,))
    if not is_specific(run, seen):
        entry = _with_scope(entry, seen, faults)
    elif seen.exit_message and entry.tested_cause:
        entry = _with_scope(entry, seen, sorted({*run.faults, *seen.faults}))
    return replace(entry, avoid=entry.avoided)


def with_rate(
    entry: AcceptedEntry, found: Sequence[RunSpec], tried: Sequence[RunSpec]
) -> AcceptedEntry:
    """An entry with its rate in the conclusive runs of a suite, of which some have ``found`` it."""
    hits = sum(map(entry.can_show_in, found))
    runs = sum(map(entry.can_show_in, tried))
    return replace(entry, rate=f"{hits}/{runs}") if 0 < hits <= runs else entry


_MERGED = ("found_with", "symptoms", "rules", "faults", "workloads", "nodes")
"""Entries that differ only in these fields become one."""


def _with_scope(entry: AcceptedEntry, seen: Sighting, faults: Sequence[str]) -> AcceptedEntry:
    """Limits an entry to the symptom, the rule and the faults of a sighting.

    A likely cause or an exit message is part of the id. Without these and without the user's
    ``faults``, only the run's options tell the finding from others. So they limit the entry too.
    """
    is_recognisable = seen.cause or faults or Harm.of(seen.kind) is Harm.NO_SERVICE
    needs_workload = family_of(seen.kind) == Family.APPLICATION or not is_recognisable
    entry = replace(
        entry,
        symptoms=(seen.symptom,),
        rules=(seen.rule,) if seen.rule else (),
        faults=tuple(faults) or seen.faults or (ANY,),
        workloads=(seen.workload,) if needs_workload else (),
        isolation=(seen.isolation,) if seen.isolation else (),
    )
    if faults or seen.cause or seen.exit_message:
        return entry
    return replace(entry, found_with=(), nemeses=(seen.nemesis,), nodes=(seen.nodes,))


def _union(one: AcceptedEntry, other: AcceptedEntry) -> AcceptedEntry:
    """Joins the lists of two entries that are otherwise equal."""
    both = {name: (*getattr(one, name), *getattr(other, name)) for name in _MERGED}
    entry = replace(one, **{name: tuple(sorted({*values})) for name, values in both.items()})  # type: ignore[arg-type]
    return replace(entry, faults=(ANY,)) if ANY in entry.faults else entry
