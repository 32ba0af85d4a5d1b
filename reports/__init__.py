"""Views of a finished run: an HTML file, JUnit XML, console output and GitHub annotations.

All views show the same :class:`~harness.reports.model.Report`, which :func:`build` creates.
"""

# ``from __future__ import annotations`` would hide the module ``annotations``.

from pathlib import Path

from harness.core.run import RunRecord
from harness.core.util.files import replace_file
from harness.privacy.private_files import protect
from harness.reports.exports.json_output import json_line
from harness.reports.isolation import SCRIPT_FILE
from harness.reports.model import ISSUE_FILE, Report, build

__all__ = ["build", "json_line", "write", "write_if_possible"]


def write(run: RunRecord | Report, folder: Path) -> Path:
    """Writes ``report.html`` and ``junit.xml`` into ``folder``. Returns the path of the report.

    For a violation, also writes a bug report, and the SQL script of any transactions. The run's
    files with secrets become private first, because copies of a folder lose their modes.

    Raises:
        OSError: the folder cannot be written.
    """
    from harness.reports.exports import (
        issue,
        junit,  # Their libraries load slowly.
    )
    from harness.reports.pages import html

    report = build(run)
    if folder == report.record.folder:
        protect(report.record)
    if report.proof and (script := report.proof.script()):
        replace_file(folder / SCRIPT_FILE, script.encode())
    if text := issue.text(report):
        replace_file(folder / ISSUE_FILE, text.encode())
    path = folder / "report.html"
    replace_file(path, html.render(report, text).encode())
    if xml := report.record.extras.attempt("file junit.xml", lambda: junit.render(report), ""):
        replace_file(folder / "junit.xml", xml.encode())
    return path


def write_if_possible(run: RunRecord | Report) -> None:
    """Like :func:`write` for the run's own folder, but a full disk does not cost the verdict."""
    report = build(run)
    report.record.extras.attempt("report", lambda: write(report, report.record.folder), None)
