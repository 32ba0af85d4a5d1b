"""Views of a finished run: an HTML file, JUnit XML, console output and GitHub annotations.

All views show the same :class:`~harness.reports.model.Report`, which :func:`build` creates.
"""

# ``from __future__ import annotations`` would hide the module ``annotations``.

from pathlib import Path

from harness.core.outputs import REPORT, may_replace, require_replaceable
from harness.core.results.finding_files import file_of, files_beside
from harness.core.results.seals import SQL_COMMENT, sealed
from harness.core.run import RunRecord
from harness.core.util.files import replace_file
from harness.privacy.private_files import protect
from harness.reports.exports.json_output import json_line
from harness.reports.isolation import SCRIPT_FILE
from harness.reports.model import ISSUE_FILE, JUNIT_FILE, REPORT_FILE, Report, build

__all__ = ["build", "json_line", "require_own_files", "write", "write_if_possible"]

_OF_EACH_FINDING = (REPORT_FILE, ISSUE_FILE, SCRIPT_FILE)


def require_own_files(folder: Path) -> None:
    """Raises UsageError if a file of the user has the place of one of a run's reports."""
    for name in (JUNIT_FILE, *_OF_EACH_FINDING):
        for path in (folder / name, *files_beside(folder, name)):
            require_replaceable(path, REPORT)


def write(run: RunRecord | Report, folder: Path) -> Path:
    """Writes ``report.html`` and ``junit.xml`` into ``folder``. Returns the path of the report.

    For a violation, also writes a bug report, and the SQL script of any transactions. Each further
    finding gets a page and a bug report of its own. The run's files with secrets become private
    first, because copies of a folder lose their modes. A file that the user has written or edited
    stays as it is.

    Raises:
        OSError: the folder cannot be written.
    """
    from harness.reports.exports import junit  # Its library loads slowly.

    report = build(run)
    record = report.record
    if folder == record.folder:
        protect(record)
    path = _write_finding(report, folder)
    if record.ending.focus:
        return path
    if xml := record.extras.attempt("file junit.xml", lambda: junit.render(report), ""):
        _update(folder / JUNIT_FILE, sealed(xml))
    # With other accepted findings, another one may have had the headline.
    for name in _OF_EACH_FINDING:
        for old in files_beside(folder, name):
            if may_replace(old, REPORT):
                old.unlink()
    for finding in record.ending.beside:
        _write_finding(build(record.about(finding)), folder)
    return path


def _write_finding(report: Report, folder: Path) -> Path:
    from harness.reports.exports import issue
    from harness.reports.pages import html  # Its libraries load slowly.

    finding = report.record.ending.focus
    if report.proof and (script := report.proof.script()):
        _update(folder / file_of(SCRIPT_FILE, finding), sealed(script, SQL_COMMENT))
    if text := issue.text(report):
        _update(folder / file_of(ISSUE_FILE, finding), sealed(text))
    path = folder / file_of(REPORT_FILE, finding)
    _update(path, sealed(html.render(report, text)))
    return path


def _update(path: Path, content: bytes) -> None:
    """Commands such as ``shrink`` add to the reports of a run. An edited one must not stop them."""
    if may_replace(path, REPORT):
        replace_file(path, content)


def write_if_possible(run: RunRecord | Report) -> None:
    """Like :func:`write` for the run's own folder, but a full disk does not cost the verdict."""
    report = build(run)
    report.record.extras.attempt("report", lambda: write(report, report.record.folder), None)
