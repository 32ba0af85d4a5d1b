"""The command ``harness``, with a suite that takes each run with a violation for a passed run.

So the suite repeats, reduces and avoids nothing after a find. The folder of such a run goes to
``$FINDS/failed/SEED``, and the servers of each run get their own ``DEFECT_LOG``.

This script runs with the code of the measured commit, so it uses only what version 0.9.0 has. The
workers of the suite import it again.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from dataclasses import fields, replace
from pathlib import Path
from threading import Lock
from typing import Any

from harness.cli import main
from harness.core.plan import RunSpec
from harness.core.run import RunRecord
from harness.core.verdict import ExitCode, Verdict
from harness.runs.plan import config
from harness.series.job import SuiteJob
from harness.store.results import pack, unpack
from harness.suite_results.campaign import RunSummary

_FINDS = Path(os.environ["FINDS"])
_OWNS_ENVIRONMENT = Lock()
_PROMISE = "after-disk-error"
"""The sets state this promise. Version 0.9.0 infers it, and refuses the option."""
_summary = SuiteJob.summary
_complete = SuiteJob.complete


def summary(job: SuiteJob, spec: RunSpec, out: Path) -> RunSummary:
    if not _OWNS_ENVIRONMENT.acquire(blocking=False):
        raise RuntimeError("Two runs share a process, so they would share their DEFECT_LOG.")
    try:
        acts = _FINDS / "acts" / str(spec.seed)
        acts.unlink(missing_ok=True)  # A run without a verdict is repeated with its seed.
        os.environ["DEFECT_LOG"] = str(acts)
        return _summary(job, spec, out)
    finally:
        _OWNS_ENVIRONMENT.release()


def complete(job: SuiteJob, record: RunRecord, tried: RunSummary) -> RunSummary:
    if tried.exit_code is not ExitCode.VIOLATION:
        return _complete(job, record, tried)
    # The end of the budget can kill this process during the copy.
    partial = _FINDS / "partial" / str(tried.spec.seed)
    unpack(pack(record.folder), partial)
    partial.rename(_FINDS / "failed" / partial.name)
    passed = replace(
        tried,
        word="valid",
        exit_code=ExitCode.VALID,
        found_by=(),
        found_ns=None,
        kind="",
        symptom="",
        findings=(),
        doubt=None,
    )
    results = tuple(result for result in record.results if result.verdict is not Verdict.INVALID)
    return _complete(job, replace(record, results=results), passed)


def leave_out_promise() -> None:
    read_tables = config._tables

    def tables(path: Path) -> Mapping[str, Any]:
        found = read_tables(path)
        found.get("run", {}).pop(_PROMISE, None)
        return found

    config._tables = tables
    sys.argv[:] = [word for word in sys.argv if not word.startswith(f"--{_PROMISE}=")]


SuiteJob.summary = summary
SuiteJob.complete = complete
if not any(field.name == "after_disk_error" for field in fields(RunSpec)):
    leave_out_promise()

if __name__ == "__main__":
    sys.exit(main())
