"""Counts in results.sqlite how often each promise was checked, and with which result."""

from __future__ import annotations

import sqlite3
from collections import defaultdict

from harness.core.results.outcome import ACCEPTED
from harness.core.verdict import ExitCode, Verdict
from harness.privacy.public import public, redactor_for
from harness.suite_results.campaign import Promise, RunSummary

PROMISES = """
create table if not exists promises (
  combination integer not null, name text not null, description text not null, word text not null,
  runs integer not null, primary key (combination, name, description, word)) without rowid
"""


def add_promises(db: sqlite3.Connection, combination: int, run: RunSummary) -> None:
    """Counts the checks of a run. Without a verdict, its checks that passed prove nothing."""
    query = (
        "insert into promises values (?, ?, ?, ?, 1) "
        "on conflict (combination, name, description, word) do update set runs = runs + 1"
    )
    if not run.checks:
        return
    has_verdict = run.exit_code in (ExitCode.VALID, ExitCode.VIOLATION)
    for name, description, word in public(run.checks, redactor_for(run.spec)):
        if word == Verdict.VALID.value and not has_verdict:
            result = run.word
        elif word == Verdict.INVALID.value and run.is_accepted:
            result = ACCEPTED
        else:
            result = word
        db.execute(query, (combination, name, description, result))


def promises(db: sqlite3.Connection, suite: int) -> tuple[Promise, ...]:
    """The promises of a suite, the broken ones first."""
    query = (
        "select system, name, description, word, sum(runs) from promises "
        "join combinations on number = combination where suite = ? "
        "group by system, name, description, word "
        "order by system, name, description, sum(runs) desc, word = 'invalid' desc, word"
    )
    runs_by_result = defaultdict[tuple[str, str, str], dict[str, int]](dict)
    for system, name, description, word, runs in db.execute(query, (suite,)):
        runs_by_result[system, name, description][word] = runs
    found = (Promise(*key, counts) for key, counts in runs_by_result.items())
    return tuple(sorted(found, key=lambda promise: promise.word != Verdict.INVALID.value))
