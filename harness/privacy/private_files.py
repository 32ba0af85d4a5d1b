"""Gives the mode 600 to the files of a run that have secrets."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from harness.core.results.finding_files import files_beside
from harness.core.run import RunRecord
from harness.core.util.files import PRIVATE, is_private
from harness.privacy.public import has_secret, redactor_for
from harness.privacy.redaction import Redactor

WITH_ENVIRONMENT = ("compose.json", "vm.json")
"""These files have whole environments, in which a secret can have any name."""
_CLEANED = ("report.html", "junit.xml", "issue.md", "setup.json", "repeats.json", "steps.txt")
_CHUNK = 1 << 20


def raw_files(folder: Path) -> list[Path]:
    """The files of a run in which secrets are not replaced."""
    files = (path for path in folder.rglob("*") if path.is_file() and not path.is_symlink())
    cleaned = (path for name in _CLEANED for path in (folder / name, *files_beside(folder, name)))
    return sorted({*files} - {*cleaned})


def protect(record: RunRecord) -> None:
    """Makes each file private that has a secret, or that could not be searched."""
    if record.plan is None:
        return
    spec = record.plan.spec
    redactor = redactor_for(spec, record.secrets)
    certain = (*WITH_ENVIRONMENT, "plan.json") if has_secret(spec) else WITH_ENVIRONMENT
    suspects = [path for path in raw_files(record.folder) if not is_private(path)]

    def search() -> None:
        for path in [*suspects]:
            if path.name not in certain and not _repeats_secret(path, redactor):
                suspects.remove(path)

    try:
        record.extras.attempt("search for secrets", search, None)
    finally:
        for path in suspects:
            with suppress(OSError):  # The run may be read-only, or belong to another user.
                path.chmod(PRIVATE)


def _repeats_secret(path: Path, redactor: Redactor) -> bool:
    with path.open(encoding="utf-8", errors="replace") as file:
        while text := file.read(_CHUNK) + file.readline():
            if redactor.output(text) != text:
                return True
    return False
