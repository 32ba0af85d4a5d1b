"""Prints the strongest isolation level that each database of ``examples/isolation.toml`` kept.

    python track-record/isolation_table.py runs/isolation

Each cell shows the newest run of its combination in this folder of runs. A tick means only that
one short run kept the level. The commands of the cells follow the table.
"""

from __future__ import annotations

import re
import sqlite3
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from harness.core.isolation import level_words
from harness.core.plan import RunSpec
from harness.reports.words import outcome, spec_command
from harness.runs.plan.config import combinations
from harness.store import load_run
from harness.store.failures import RUNS, spec_of
from harness.store.suite_files import FILE

SUITE = Path("examples/isolation.toml")

TITLES = {
    "postgresql/15": "PostgreSQL 15",
    "postgresql": "PostgreSQL 18",
    "galera": "MariaDB Galera",
    "mariadb": "MariaDB",
    "mongod": "MongoDB",
    "reads=serializable": "etcd, serializable reads",
    "etcd": "etcd",
    "sqlite": "SQLite",
    "raft": "reference cluster",
}
"""The first of these words in a command names its database."""

CONCERNS = {
    "read-uncommitted": "local, w: 1",
    "read-committed": "majority",
    "snapshot-isolation": "snapshot",
}
"""What MongoDB is asked for (``examples/mongodb/transactions.py``)."""

BROKEN_IN_OTHER_RUNS = {
    ("PostgreSQL 18", "serializable"),
    ("PostgreSQL 18 with a replica", "serializable"),
    ("MariaDB Galera", "serializable"),
}
"""The rows that get no tick even if their runs pass (docs/sql.md, contributing/rules.md)."""

_KEPT = re.compile(r"; (?:kept |(?=no violation))(.*?)(?:;| in \d|, which [a-z ]+ allows|\.|$)")


class Cell(NamedTuple):
    """The result of a run as text, and the command that repeats the run."""

    text: str
    command: str


def identity(spec: RunSpec) -> RunSpec:
    """A spec without the options that a suite or a run fills in."""
    target = "" if spec.server or spec.sql else spec.target
    return replace(spec, seed=0, target=target, promise="", runtime="")


def kept(word: str, sentence: str, folder: Path | None) -> str:
    """The text of a cell. ``folder`` is the run's folder, which a suite keeps unless it passed."""
    notes = [] if word in ("valid", "invalid") else [outcome(word).lower()]
    if folder is not None:
        record = load_run(folder)
        sentence = next((it.reason for it in record.results if it.strength), "")
        broken = (it for it in record.results if it.verdict.value == "invalid" and not it.strength)
        notes += [f"{it.checker} violated" for it in broken]
    found = _KEPT.search(sentence)
    text = "; ".join([*(found.groups() if found else ()), *(f"*{it}*" for it in notes)])
    return {"valid": "✓ ", "invalid": "**✕** "}.get(word, "") + text


def measured(out: Path) -> dict[RunSpec, Cell]:
    """The newest result of each combination in a folder of runs."""
    query = f"select c.spec, r.seed, r.word, r.sentence, r.folder {RUNS} order by r.at"
    with closing(sqlite3.connect(f"file:{out / FILE}?mode=ro", uri=True)) as db:
        rows = {identity(spec_of(it[0])): it for it in db.execute(query)}
    return {
        key: Cell(
            kept(word, sentence, out / folder if folder else None),
            spec_command(replace(spec_of(spec), seed=seed)),
        )
        for key, (spec, seed, word, sentence, folder) in rows.items()
    }


def described(spec: RunSpec) -> tuple[str, str]:
    """The database of a row, and the level that it is asked for."""
    command = spec_command(spec)
    title = next(it for word, it in TITLES.items() if word in command)
    asked = CONCERNS[spec.isolation] if title == "MongoDB" else level_words(spec.isolation)
    if title.startswith("PostgreSQL") and spec.nodes != 1:
        title += " with a replica"
    if spec.workload == "closed-predicate":
        title += ", predicates"
    return title, asked or "–"


def sections(specs: Sequence[RunSpec], cells: Mapping[RunSpec, Cell]) -> dict[str, Iterator[str]]:
    """The lines of the table and of the commands. ``specs`` has the rows of the suite in order."""
    rows: dict[tuple[str, str], dict[bool, Cell]] = {}
    for spec in specs:
        cell = cells.get(identity(spec), Cell("*not measured*", spec_command(spec)))
        rows.setdefault(described(spec), {})[bool(spec.nemeses)] = cell

    def table() -> Iterator[str]:
        yield "| row | database | asked for | kept without faults | kept with faults |"
        yield "|---|---|---|---|---|"
        for number, (names, row) in enumerate(rows.items(), 1):
            calm, faulty = (row[it].text if it in row else "–" for it in (False, True))
            if names in BROKEN_IN_OTHER_RUNS:
                cross = "**✕** in other runs, but this one kept"
                calm, faulty = calm.replace("✓", cross), faulty.replace("✓", cross)
            texts = calm, "same" if faulty == calm else faulty
            yield f"| {' | '.join((str(number), *names, *texts))} |"

    def commands() -> Iterator[str]:
        for number, (names, row) in enumerate(rows.items(), 1):
            yield f"    # {number}: {', '.join(names).removesuffix(', –')}"
            yield from (f"    {it.command}" for it in row.values())

    return {"table": table(), "commands": commands()}


def main(out: Path) -> None:
    """Prints the table and the commands."""
    lines = sections([it for it, _ in combinations(SUITE)], measured(out))
    print(*lines["table"], "", *lines["commands"], sep="\n")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
