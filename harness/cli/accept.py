"""``harness accept``: writes a finding into the file of accepted findings.

With a likely cause, a kind in an entry's ``symptoms`` also covers its milder consequences. If a
finding has several entries, one must fit.

With traces, an accepted finding can hide a defect that breaks the same rule, or that acts only
after the accepted one has made the nodes' logs disagree.
"""

from __future__ import annotations

from pathlib import Path

import click

from harness.cli import options
from harness.cli.meter import say, say_json
from harness.core.errors import UsageError, unknown
from harness.core.nemeses.names import BUILT_IN, normal_fault
from harness.reports.screen import wrapped
from harness.reports.words import path_words, shorten
from harness.store.accepted import accepted_for, add_entries
from harness.store.shown_findings import Shown, shown_findings
from harness.suite_results.accepted import ANY, FILE, Accepted, AcceptedEntry, is_specific
from harness.suite_results.new_entries import entries_for, with_rate


@click.command("accept")
@click.argument("finding", metavar="ID")
@click.option(
    "--reason",
    default="",
    show_default=False,
    help="Why the finding is accepted, such as a link to its ticket. Default: the reason that "
    "you gave earlier.",
)
@click.option(
    "--faults",
    type=options.names,
    default="none",
    show_default=False,
    help="Accept the finding whenever it follows one of these faults, such as power,disk. 'any' "
    "also covers runs without faults. Omit this option if the report calls the cause tested. "
    "Default: only runs like those that failed.",
)
@options.read_only_out_option
@options.json_option
def accept_command(
    finding: str, reason: str, faults: tuple[str, ...], out: Path, as_json: bool
) -> None:
    """Accept the finding or doubt ID of a stored run or suite, so that it no longer fails them.

    Takes the finding from the last suite or run in --out that has failed with it, and adds it to
    harness-accepted.toml in the current folder. Commit this file. To stop accepting a finding,
    delete its entries there.

    \b
      harness accept 3f2a1bc --reason "Reported to the maintainers"
    """
    accepted = accepted_for()
    shown = _find(finding.strip("[]").lower(), out)
    _accept(shown, accepted, reason, faults, as_json=as_json)


def _accept(
    shown: Shown, accepted: Accepted, reason: str, faults: tuple[str, ...], *, as_json: bool
) -> None:
    finding = shown.finding
    earlier = (entry.reason for entry in accepted.entries if entry.id == finding.id)
    if not (reason := reason.strip() or next(earlier, "")):
        raise UsageError(f'Say why {finding.id} is accepted. Pass --reason "TEXT".')
    runs = shown.runs
    if not (finding.doubt or any(run.sightings for run in runs)):
        raise UsageError(f"An older version has stored {finding.id}. Make a new run.")
    if faults and finding.doubt:
        raise UsageError("A doubt is accepted in all runs of its system. Remove --faults.")
    faults = _checked(faults, shown)
    missing = [run for run in runs if faults or not accepted.judge(run).accepted]
    made = entries_for(shown.system, finding, missing, reason, faults)
    rated = (with_rate(entry, shown.found, shown.tried) for entry in made)
    if new := [entry for entry in rated if entry not in accepted.entries]:
        add_entries(new)
        _show(new)
    else:
        say(f"{FILE} has accepted {finding.id} already. To change its reason, edit the file.")
    if as_json:
        say_json(exit_code=0, id=finding.id, file=FILE, added=len(new))


def _find(name: str, out: Path) -> Shown:
    """The last suite or run that has failed with a finding. Older ones would widen its scope."""
    every = shown_findings(out)
    if found := [one for one in every if one.finding.id == name]:
        return min(found, key=lambda one: bool(one.finding.accepted))
    titles = {one.finding.id: one.finding.title for one in every}
    known = [f"{id_} ({shorten(title, 50)})" for id_, title in titles.items()]
    there = (
        f"It has: {', '.join(known[:5])}." if known else "Pass the folder of its run with --out."
    )
    raise UsageError(f"{shorten(path_words(out))} has no finding {shorten(name, 40)!r}. {there}")


def _checked(faults: tuple[str, ...], shown: Shown) -> tuple[str, ...]:
    """The user's scope. It must cover a run that has shown the finding."""
    guesses = [
        run for run in shown.runs if not all(is_specific(run, seen) for seen in run.sightings)
    ]
    if faults and not guesses:
        raise UsageError(
            "The cause of this finding is tested, so it needs no scope. Remove --faults."
        )
    before = {fault for run in guesses for seen in run.sightings for fault in seen.faults}
    known = sorted({*BUILT_IN, *before, ANY})
    names = tuple(map(normal_fault, faults))
    for name in (name for name in names if name not in known):
        raise unknown("fault", name, known)
    if names and {*names}.isdisjoint((ANY, *before)):
        choices = ", ".join([*sorted(before), ANY])
        raise UsageError(f"No such fault came before this finding. Pass --faults with: {choices}.")
    return names


def _show(entries: list[AcceptedEntry]) -> None:
    say(f"Added to {FILE}:")
    for entry in entries:
        say("", *(f"  {line}" for line in entry.text().splitlines()))
    words = "Commit this file. Runs and suites in this folder now show the finding as accepted."
    if any(entry.added_syncs for entry in entries):
        words += (
            " In runs with power losses, the disks now simulate the fix under added-syncs, so that "
            "these runs can find other defects. Searches of crash states still show this one."
        )
    if any(entry.failed_starts for entry in entries):
        words += " If a server does not start with this message, runs now repair its files."
    if any(entry.avoid for entry in entries):
        words += (
            " The faults under avoid could show it again. So a suite that chooses its runs now "
            "tries them only in searches of crash states, which can tell defects apart."
        )
    if any(entry.symptoms and not entry.tested_cause for entry in entries):
        words += (
            " No repair was tested for an entry with symptoms. It covers only its scope, "
            "but there it also covers any other defect that looks the same."
        )
    if any(entry.nemeses for entry in entries):
        words += " To cover all runs with certain faults, pass --faults."
    say("", *wrapped(words, "", ""))
