"""Describes what a suite tests now, for ``--resume`` and for the comparison with other suites."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from harness.core.version import __version__
from harness.reports.words import clean, path_words
from harness.runs.plan.config import of_the_runs
from harness.runs.setup.project_files import git, repository_of
from harness.runs.setup.tested_code import digest_of
from harness.runs.versions import code as own_code
from harness.suite_results.novelty import Tested
from harness.suite_results.subject import Code, Subject

_STATUS_WIDTH = len("XY ")
"""In ``git status --porcelain``, two letters and a space precede each path."""


def tested_of(code: Code, config: Path) -> Tested:
    """Identifies the tested code by its digest, and by the commit of ``config``'s repository."""
    commit = ""
    is_edited = False
    if top := repository_of(config.parent):
        commit = "".join(git(top, "rev-parse", "--verify", "HEAD"))
        lines = git(top, "status", "-z", "--porcelain", "--no-renames", "--untracked-files=all")
        changed = (top / line[_STATUS_WIDTH:] for line in lines)
        is_edited = any(
            clean(path_words(path)) in code.parts or not path.is_file() for path in changed
        )
    changes = code.digest if commit and is_edited else ""
    return Tested(commit, changes, code.digest, f"{__version__} {own_code()}")


def subject_of(code: Code, config: Path, typed: Mapping[str, Any]) -> Subject:
    """Describes the code and the options of a suite. ``typed`` has the command line's options."""
    return Subject(
        config=clean(str(config)),
        described=digest_of(of_the_runs(config) if config.exists() else {}),
        typed={f"--{name}": digest_of(value) for name, value in typed.items()},
        code=code.parts,
        images=code.images,
    )
