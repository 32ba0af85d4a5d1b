"""The words of all views about the ids of findings, and about those that the user has accepted."""

from __future__ import annotations

import shlex
from collections.abc import Iterable
from pathlib import Path

from harness.core import optional
from harness.core.results.causes import UNPROTECTED_UPSERT, Cause
from harness.core.results.defects import Absent, Defect, doubt_as_finding
from harness.core.results.finding_files import file_of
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


def accepted_words(defect: Defect) -> str:
    """An accepted finding with the user's reason."""
    return f"Accepted finding {defect.id} ({shorten(defect.title)}): “{_reason(defect)}”"


def _reason(defect: Defect) -> str:
    return shorten(" ".join(defect.accepted.split()))


def status(defect: Defect) -> str:
    """What the user's file says about a finding. Empty if it lacks the finding."""
    if defect.accepted:
        return accepted_words(defect)
    return defect.outside and shorten(f"{FILE} has {defect.id}, but {defect.outside}.")


def file_in_run(defect: Defect, name: str) -> str:
    """The path of a finding's report or bug report, within the folder of its run."""
    file = file_of(name, defect.id if defect.is_beside else "")
    return f"{defect.folder}/{file}" if defect.folder else file


def has_page(defect: Defect, ending: Ending) -> bool:
    """False for a check that has failed without naming a violation."""
    return bool(defect.folder or not defect.is_beside or defect in ending.beside)


def further_words(defect: Defect) -> str:
    """A finding that is not in the headline of its run."""
    name = f"{defect.title} ({', '.join(filter(None, (defect.id, defect.folder)))})"
    if defect.accepted:
        return f"{shorten(name)}, accepted: “{_reason(defect)}”"
    words = " ".join(filter(None, (f"{name}.", defect.sentence, defect.cause)))
    return " ".join(filter(None, (shorten(words), status(defect))))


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


def first_new(defects: Iterable[Defect]) -> Defect | None:
    """The first finding that is not accepted."""
    return next((defect for defect in defects if not defect.accepted), None)


def out_of(run: Path) -> Path:
    """The folder of all runs that has this run, or this finding of a search."""
    run = run.resolve() if run.is_symlink() else run
    run = run.parent.parent if run.parent.name == "findings" else run
    return run.parent.parent


def accept_command(defect: Defect, out: Path) -> str:
    """The command that accepts a finding of the runs in ``out``."""
    folder = path_words(out)
    option = "" if folder == "runs" else f" --out {shlex.quote(folder)}"
    return clean(f'harness accept {defect.id}{option} --reason "TEXT"')


def to_data(defect: Defect) -> dict[str, object]:
    """A finding for ``--json``."""
    return {
        "id": defect.id,
        "title": defect.title,
        "harm": defect.harm.value,
        "cause": defect.cause or None,
        "tested": defect.is_tested,
        "accepted": defect.accepted or None,
        "outside_scope": defect.outside or None,
    }


def published_bug(cause: Cause | None) -> optional.PublishedBug | None:
    """The published bug that a cause stands for. None for all other causes."""
    return optional.UPSERT_READ if cause and cause.id == UNPROTECTED_UPSERT else None
