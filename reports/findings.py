"""The words of all views about the ids of findings, and about those that the user has accepted."""

from __future__ import annotations

import shlex
from collections.abc import Iterable
from pathlib import Path

from harness.core.features import PublishedBug, sql_databases
from harness.core.results.causes import UNPROTECTED_UPSERT, Cause
from harness.core.results.finding_files import file_of
from harness.core.results.findings import Absent, Finding, doubt_as_finding
from harness.core.results.outcome import RunOutcome
from harness.core.run import Ending
from harness.core.verdict import ExitCode
from harness.reports.words import clean, path_words, shorten
from harness.suite_results.accepted import FILE

ACCEPT = "Accept it"
"""The label of the command that accepts a finding."""


def accept_label(new_findings: int) -> str:
    """The label of that command on a screen with this number of findings."""
    return ACCEPT if new_findings == 1 else "Accept the first"


def accepted_words(finding: Finding) -> str:
    """An accepted finding with the user's reason."""
    return f"Accepted finding {finding.id} ({shorten(finding.title)}): “{_reason(finding)}”"


def _reason(finding: Finding) -> str:
    return shorten(" ".join(finding.accepted.split()))


def status(finding: Finding) -> str:
    """What the user's file says about a finding. Empty if it lacks the finding."""
    if finding.accepted:
        return accepted_words(finding)
    return finding.outside and shorten(f"{FILE} has {finding.id}, but {finding.outside}.")


def file_in_run(finding: Finding, name: str) -> str:
    """The path of a finding's report or bug report, within the folder of its run."""
    file = file_of(name, finding.id if finding.witness.is_beside else "")
    return f"{finding.witness.folder}/{file}" if finding.witness.folder else file


def has_page(finding: Finding, ending: Ending) -> bool:
    """False for a check that has failed without naming a violation."""
    return bool(finding.witness.folder or not finding.witness.is_beside or finding in ending.beside)


def further_words(finding: Finding) -> str:
    """A finding that is not in the headline of its run."""
    name = f"{finding.title} ({', '.join(filter(None, (finding.id, finding.witness.folder)))})"
    if finding.accepted:
        return f"{shorten(name)}, accepted: “{_reason(finding)}”"
    sentence = "" if finding.witness.is_most_severe else finding.witness.sentence
    words = " ".join(filter(None, (f"{name}.", sentence, finding.cause)))
    return " ".join(filter(None, (shorten(words), status(finding))))


def absent_words(absent: Absent, runs: str) -> str:
    """Says that an accepted finding did not show in some ``runs``."""
    name = shorten(f"{absent.id} ({absent.title})" if absent.title else absent.id)
    if not absent.is_sought:
        return f"The accepted finding {name} was not tested: no conclusive run could show it."
    words = f"The accepted finding {name} did not show in {runs}."
    if not absent.is_gone:
        return words
    return f"{words} This is unlikely by chance. If it is fixed, delete it from {FILE}."


def obstacle(ending: Ending) -> str:
    """Why a run does not pass although all its findings are accepted. Empty for other runs."""
    if not (ending.is_accepted and ending.command_exit_code):
        return ""
    return f"This is accepted. {ending.obstacle or 'Check the run again.'}"


def doubt_words(ending: Ending) -> list[str]:
    """A text for each doubt, except the open one that the headline states."""
    stated = ending.open_doubts[:1] if ending.command_exit_code is ExitCode.UNKNOWN else ()
    if ending.outcome is RunOutcome.UNDECIDED:
        stated = ending.doubts[:1]
    return [
        accepted_words(doubt_as_finding(doubt)) if doubt.accepted else f"Also in doubt: {doubt}"
        for doubt in ending.doubts
        if doubt.accepted or doubt not in stated
    ]


def first_new(findings: Iterable[Finding]) -> Finding | None:
    """The first finding that is not accepted."""
    return next((finding for finding in findings if not finding.accepted), None)


def out_of(run: Path) -> Path:
    """The folder of all runs that has this run, or this finding of a search."""
    run = run.resolve() if run.is_symlink() else run
    run = run.parent.parent if run.parent.name == "findings" else run
    return run.parent.parent


def accept_command(finding: Finding, out: Path) -> str:
    """The command that accepts a finding of the runs in ``out``."""
    folder = path_words(out)
    option = "" if folder == "runs" else f" --out {shlex.quote(folder)}"
    return clean(f'harness accept {finding.id}{option} --reason "TEXT"')


def to_data(finding: Finding) -> dict[str, object]:
    """A finding for ``--json``."""
    return {
        "id": finding.id,
        "title": finding.title,
        "harm": finding.harm.value,
        "cause": finding.cause or None,
        "tested": finding.is_tested,
        "accepted": finding.accepted or None,
        "outside_scope": finding.outside or None,
    }


def published_bug(cause: Cause | None) -> PublishedBug | None:
    """The published bug that a cause stands for. None for all other causes."""
    if cause is None or cause.id != UNPROTECTED_UPSERT:
        return None
    return sql_databases().published_bug(cause)
