"""Derives the settings of the GitHub action's steps, and writes them as outputs of a step.

``action.yml`` runs this module, and passes its inputs as environment variables. After the suite,
it passes the folder of the runs as an argument, and gets the folder to upload.

Jobs share their known failures if they have the same config, artifact, folder and matrix values.
GitHub accepts the name of an artifact only once in a workflow run. If the name is taken, the first
upload logs an error, and the action uploads the folder again as ``other-artifact``.
"""

from __future__ import annotations

import glob
import hashlib
import json
import os
import re
import secrets
import shutil
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from tempfile import mkdtemp

from harness.core.errors import UsageError
from harness.core.util.files import regular_files
from harness.store.sharing import is_shared

BUDGET = "10m"
"""The budget of a suite if neither the action's input nor the file has one."""

ARTIFACT = "harness-runs"
"""The name of the artifact if the action's input has none."""


def settings(env: Mapping[str, str]) -> dict[str, str]:
    """The outputs for one use of the action."""
    from harness.runs.plan.config import read_suite  # The upload starts sooner without it.

    config = os.path.normpath(env["CONFIG"])
    suite = {}
    with suppress(UsageError):  # `harness suite` reports the error.
        suite = read_suite(Path(config))
    out, is_first = _reserve(Path(str(suite.get("out", "runs"))), Path(env["RUNNER_TEMP"]))
    matrix = json.loads(env["MATRIX"]) or {}
    # Workflow and job are not part of the key, so a pull request knows the nightly job's failures.
    results_id = _digest(json.dumps([config, env["ARTIFACT"], matrix], sort_keys=True).encode())
    # The same job can occur several times in a run, for example in a reusable workflow.
    unique = f"{env['GITHUB_RUN_ATTEMPT']}-{secrets.token_hex(4)}"
    values = (str(it) for it in matrix.values() if isinstance(it, str | int | float))
    job = re.sub(r"[^\w.]+", "-", "-".join([env["GITHUB_JOB"], *values]))[:80]
    other_name = f"{env['ARTIFACT'] or ARTIFACT}-{job}-{unique}"
    is_alone = is_first and not matrix and env["GITHUB_RUN_ATTEMPT"] == "1"
    return {
        "budget": env["BUDGET"] or ("" if "budget" in suite else BUDGET),
        "out": str(out),
        "results-prefix": f"harness-results-{results_id}-",
        "results-key": f"harness-results-{results_id}-{env['GITHUB_RUN_ID']}-{unique}",
        "artifact": env["ARTIFACT"] or (ARTIFACT if is_alone else other_name),
        "other-artifact": other_name,
    }


def uploads(out: Path, job_folder: Path) -> dict[str, str]:
    """A new folder with the files in ``out`` that are safe to share.

    A list of the other files could be too long for an input, and would miss those that come later.
    """
    copy = Path(mkdtemp(prefix="harness-upload-", dir=job_folder))
    for file in regular_files(out):
        if is_shared(file, out):
            target = copy / file.relative_to(out)
            target.parent.mkdir(parents=True, exist_ok=True)
            try:
                target.hardlink_to(file)  # It also fits on a disk that the suite has filled.
            except OSError:
                shutil.copyfile(file, target)
    return {"folder": glob.escape(str(copy))}


def _reserve(out: Path, job_folder: Path) -> tuple[Path, bool]:
    """A folder for runs that this job has not used yet, and whether this is the job's first use."""
    file = job_folder / "harness-outs"
    used = file.read_text("utf-8").splitlines() if file.exists() else []
    free = Path(f"{out}-{len(used) + 1}") if str(out) in used else out
    file.write_text("\n".join([*used, str(free)]), "utf-8")
    if not free.exists():
        # Otherwise a later suite in this job would take these runs for changes of the code.
        free.mkdir(parents=True)
        (free / ".gitignore").write_text("*\n")
    return free, not used


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:16]


def _main() -> None:
    job_folder = Path(os.environ["RUNNER_TEMP"])
    outputs = uploads(Path(sys.argv[1]), job_folder) if sys.argv[1:] else settings(os.environ)
    # With a delimiter, a line break in an input cannot begin another output.
    end = secrets.token_hex(8)
    with Path(os.environ["GITHUB_OUTPUT"]).open("a", encoding="utf-8") as file:
        for name, value in outputs.items():
            file.write(f"{name}<<{end}\n{value}\n{end}\n")


if __name__ == "__main__":
    _main()
