"""Keeps a suite from spending its budget on a client or a plug-in that does not work."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from operator import attrgetter

from harness.core.plan import RunSpec
from harness.core.verdict import ExitCode
from harness.suite_results.campaign import RunSummary

TRIES = 2
"""How many runs a client gets for its first success, because one run may fail for its faults."""

_client = attrgetter("target", "client", "server", "compose", "runtime", "isolation", "workload")


class DeadEnds:
    """The runs that would only repeat an error."""

    def __init__(self) -> None:
        self._mistaken: set[RunSpec] = set()
        self._working: set[object] = set()
        self._failures: Counter[object] = Counter()

    def add(self, run: RunSummary) -> bool:
        """Learns from a run. Returns whether it is the first to rule out further runs like it."""
        was_known = run.spec in self
        if run.exit_code is ExitCode.USAGE:
            self._mistaken.add(replace(run.spec, seed=0))
        has_written = run.operations and not run.only_read
        if has_written or run.exit_code in (ExitCode.VALID, ExitCode.VIOLATION):
            self._working.add(_client(run.spec))
        elif run.spec.client:
            attempts = 2 if run.before else 1  # A repeated run also stands for its first attempt.
            self._failures[_client(run.spec)] += attempts
        return run.spec in self and not was_known

    def __contains__(self, spec: RunSpec) -> bool:
        never_works = _client(spec) not in self._working and self._failures[_client(spec)] >= TRIES
        return never_works or replace(spec, seed=0) in self._mistaken
