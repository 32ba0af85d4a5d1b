"""Stores the results of many runs in one SQLite file, with a row for each run that ended.

A run is identified by its seed and its combination of system, workload and faults. Each run has
only one row. So a suite that was killed can continue with the runs that have no row yet.

CI systems cache the file, so it has no secrets. Options with secrets are in the private files
``secret-options/*.json``, which only ``--resume`` needs.

If the disk fills during a suite, the results first use some reserved space, and then continue in
memory. So the summary of the suite is complete, and ``--resume`` repeats what the file lacks.
"""

from __future__ import annotations

import errno
import fcntl
import io
import os
import shutil
import sqlite3
import tarfile
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime
from functools import wraps
from pathlib import Path
from typing import Concatenate, ParamSpec, TypeVar

from harness.core.checklist import CHECKLIST, OF_SERVERS
from harness.core.errors import DiskFull, EnvironmentFailure, FormatError, UsageError
from harness.core.modes import mode_of
from harness.core.plan import RunSpec
from harness.core.points import LONE_START, OF_STATES
from harness.core.results.outcome import RunOutcome
from harness.core.results.settings import HIDDEN
from harness.core.results.stored_formats import STORED
from harness.core.util.files import PRIVATE, READ_BY_OTHERS, replace_file
from harness.privacy.public import has_secret, public, public_spec, redactor_for
from harness.store.checklists import CHECKLISTS, checklist, set_checklist
from harness.store.codec import parse, to_json
from harness.store.failures import RUNS, failures, has_old_secrets, spec_of, tested_of
from harness.store.figures import (
    FIGURES,
    add_figures,
    measured,
    measured_before,
    release_folders,
    set_folder,
)
from harness.store.findings import FINDINGS, accepted_findings, add_findings, kept
from harness.store.full_disk import reporting_full_disk, reserve
from harness.store.promises import PROMISES, add_promises, promises
from harness.store.reductions import REDUCTIONS, SmallRun, add_small_run, with_small_runs
from harness.store.subjects import SUBJECTS, set_subject, subject_of
from harness.store.suite_files import (
    FILE,
    LOCK,
    SECRET_OPTIONS,
    require_own_results,
    require_own_working_files,
)
from harness.store.upgrade.names import IN_SPEC
from harness.store.upgrade.results import convert
from harness.suite_results.campaign import (
    WITH_VERDICT,
    Combination,
    Covered,
    Example,
    RunSummary,
    Share,
    Suite,
    SuiteFailure,
)
from harness.suite_results.figures import Outages, outages_by_fault
from harness.suite_results.novelty import Tested
from harness.suite_results.subject import Subject
from harness.suite_results.turns import Turn

_SCHEMA = """
create table if not exists suites (
  number integer primary key, began text not null, ended text not null default '',
  seed integer not null, seeds integer not null, tested text not null default '',
  explores text not null default '', hints text not null default '');
create table if not exists combinations (
  number integer primary key, suite integer not null, system text not null, spec text not null,
  options text not null);
create table if not exists runs (
  combination integer not null, seed integer not null, at text not null, word text not null,
  sentence text not null, kind text not null, shape text not null, found_s real, wall_s real,
  digest text not null, before text not null, folder text not null,
  symptom text not null default '', cause text not null default '',
  faults text not null default '', operations integer not null default 0,
  primary key (combination, seed)) without rowid;
create table if not exists points (
  combination integer not null, kind text not null, name text not null, visits integer not null,
  primary key (combination, kind, name)) without rowid;
create table if not exists turns (suite integer not null, turn text not null);
create index if not exists of_suite on combinations (suite);
create index if not exists twice on runs (at) where before != ''
"""
"""The tables of the current version. A change needs a new version of results.sqlite, with a
converter, in :mod:`.upgrade.results`. A table that only a suite reads needs none."""

_SUMMARY = ("word", "sentence", "kind", "symptom", "cause", "shape", "wall_s", "digest", "before")
"""Columns of the table ``runs`` that store a field of :class:`RunSummary`.

Column and field have the same name.
"""

_NO_PLACES = CHECKLIST, LONE_START, *OF_SERVERS
"""The kinds in the table ``points`` that have no share of visited points."""

AGAIN = 20
"""A suite lists at most this many runs that were repeated after a problem of the host."""

_NO_SPACE = (sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR_SHMSIZE, sqlite3.SQLITE_IOERR_WRITE)
"""SQLite reports a full quota only as a failed write."""

Arguments = ParamSpec("Arguments")
Result = TypeVar("Result")


@contextmanager
def _reporting_full_database(path: Path) -> Iterator[None]:
    try:
        with reporting_full_disk(path):
            yield
    except sqlite3.OperationalError as error:
        if error.sqlite_errorcode not in _NO_SPACE:
            raise
        raise DiskFull(str(path), os.strerror(errno.ENOSPC)) from error


def _transaction(
    change: Callable[Concatenate[Results, Arguments], Result],
) -> Callable[Concatenate[Results, Arguments], Result]:
    """Makes a method one transaction, which is repeated if the disk is full."""

    @wraps(change)
    def commit(results: Results, /, *given: Arguments.args, **named: Arguments.kwargs) -> Result:
        while True:
            try:
                with _reporting_full_database(results._out / FILE), results._db:
                    return change(results, *given, **named)
            except DiskFull as error:
                results._make_room(error)

    return commit


class Results:
    """The results of all suites in a folder of runs.

    ``make`` opens the results for writing. Only one process at a time can do this. The file is
    created if it is missing, and converted if it is of an older version.

    Without ``make`` the results can only be read. A file of an older version stays as it is,
    because only a copy in memory is converted.

    Attributes:
        full_disk: the path that could not be written because the disk was full. Else empty.

    Raises:
        UsageError: there are no results, and ``make`` is not set. Or a file of the user has
            the name of one of the suite's files.
        EnvironmentFailure: the file cannot be opened, is of a newer version, or another process
            writes it.
    """

    def __init__(self, out: Path, *, make: bool = False) -> None:
        path = out / FILE
        if not make and not path.is_file():
            raise UsageError(f"{out}: no suite was run there (it has no {FILE})")
        self._out = out
        self.full_disk = ""
        self._is_in_memory = False
        with ExitStack() as self._opened:
            self._reserved = self._opened.enter_context(ExitStack())
            try:
                # On a full disk, the results are only read.
                with suppress(DiskFull), _reporting_full_database(path):
                    require_own_results(out)
                with _reporting_full_database(path):
                    if make:
                        require_own_working_files(out)
                        self._lock()
                    self._open_or_copy(path, make=make)
            except BlockingIOError:
                raise EnvironmentFailure(f"{out}: another suite is running there") from None
            except FormatError as error:
                raise EnvironmentFailure(str(error)) from None
            except (sqlite3.Error, OSError) as error:
                primary_code = getattr(error, "sqlite_errorcode", 0) & 0xFF
                if primary_code == sqlite3.SQLITE_CORRUPT:
                    raise _damaged(path) from error
                raise EnvironmentFailure(f"{path}: {error}") from error
            self._opened = self._opened.pop_all()

    def _lock(self) -> None:
        self._out.mkdir(parents=True, exist_ok=True)
        # The system releases the lock when this process ends, in whatever way.
        lock = os.open(self._out / LOCK, os.O_WRONLY | os.O_CREAT, 0o666)
        self._opened.callback(os.close, lock)
        _take(lock)

    def _open_or_copy(self, path: Path, *, make: bool) -> None:
        """Opens the database. On a full disk, copies it into memory, so its violations count."""
        # Readers may write as well, because the last process that closes the file removes the
        # files that SQLite keeps beside it.
        uri = f"{path.absolute().as_uri()}?mode={'rwc' if make else 'rw'}"
        self._db = self._opened.enter_context(closing(sqlite3.connect(uri, uri=True)))
        try:
            with _reporting_full_database(path):
                self._prepare(path, make=make)
        except DiskFull as error:
            self._db.close()
            with closing(sqlite3.connect(uri, uri=True)) as self._db:
                self._db.execute("pragma locking_mode=exclusive")  # It needs no shared file.
                self._continue_in_memory()
            self.full_disk = error.path
            self._prepare(path, make=make)

    def _prepare(self, path: Path, *, make: bool) -> None:
        """Checks the open database, and converts it if it is of an older version.

        With ``make``, it converts the file and reserves space. Otherwise it converts a copy in
        memory.
        """
        empty = self._db.execute("select 1 from sqlite_master").fetchone() is None
        if empty and not make:
            raise UsageError(f"{self._out}: no suite was run there yet")
        (version,) = self._db.execute("pragma user_version").fetchone()
        # Files of harness 0.1 have no number, which SQLite reports as 0.
        version = version or (STORED[FILE].version if empty else 1)
        STORED[FILE].check(version, str(path))
        if self._db.execute("pragma integrity_check(1)").fetchone() != ("ok",):
            raise _damaged(path)
        if make:
            # Readers do not wait for the writer, and a run does not wait for the disk.
            self._db.execute("pragma journal_mode=wal")
            self._db.execute("pragma synchronous=normal")
            _convert(self._db, version)
            if has_old_secrets(self._db):
                for ending in ("", "-wal", "-shm"):
                    with suppress(FileNotFoundError):
                        Path(f"{path}{ending}").chmod(PRIVATE)
            self._reserved.enter_context(reserve(self._out))
        elif version < STORED[FILE].version:
            self._continue_in_memory()
            _convert(self._db, version)

    def _continue_in_memory(self) -> None:
        copy = self._opened.enter_context(closing(sqlite3.connect(":memory:")))
        self._db.backup(copy)
        self._db = copy
        self._is_in_memory = True

    def _make_room(self, error: DiskFull) -> None:
        """Frees the reserved space at the first call, and moves into memory at the second."""
        if self._is_in_memory:
            raise error
        if self.full_disk:
            self._continue_in_memory()
        self._reserved.close()
        self.full_disk = error.path

    def close(self) -> None:
        """Closes the file and releases the lock. It may be called several times."""
        self._opened.close()

    def begin(
        self,
        combinations: Sequence[Combination],
        seed: int,
        seeds: int,
        tested: Tested | None = None,
        explores: RunSpec | None = None,
    ) -> int:
        """Stores a new suite and returns its number.

        ``explores`` has the user's options if the suite chooses its combinations while it runs.

        Raises:
            DiskFull: the suite cannot be stored, so it could not be resumed.
        """
        if self._is_in_memory:
            raise DiskFull(self.full_disk, os.strerror(errno.ENOSPC))
        shown = explores and public_spec(explores)
        tested_text = to_json(tested).decode() if tested else ""
        explores_text = to_json(shown).decode() if shown else ""
        with _reporting_full_database(self._out / FILE), self._db:
            number = self._db.execute(
                "insert into suites (began, seed, seeds, tested, explores) values (?, ?, ?, ?, ?)",
                (_now(), seed, seeds, tested_text, explores_text),
            ).lastrowid
            assert number is not None
            if explores:
                self._keep_secrets(f"suite-{number}", explores)
            for combination in combinations:
                self._insert_combination(number, combination)
        return number

    @_transaction
    def add_combination(self, suite: int, it: Combination) -> int:
        """Adds a combination and returns its number."""
        return self._insert_combination(suite, it)

    def _insert_combination(self, suite: int, it: Combination) -> int:
        query = "insert into combinations (suite, system, spec, options) values (?, ?, ?, ?)"
        options = redactor_for(it.spec).command(it.options)
        values = (suite, it.spec.target, to_json(public_spec(it.spec)).decode(), options)
        number = self._db.execute(query, values).lastrowid
        assert number is not None
        self._keep_secrets(f"combination-{number}", it.spec)
        return number

    def _keep_secrets(self, name: str, spec: RunSpec) -> None:
        """Writes the options to the private file ``name``, if they have a secret."""
        path = self._out / SECRET_OPTIONS / f"{name}.json"
        path.unlink(missing_ok=True)  # The user may have removed only the database.
        if has_secret(spec) and not self._is_in_memory:
            path.parent.mkdir(exist_ok=True)
            replace_file(path, to_json(spec), private=True)

    def _with_secrets(self, name: str, text: str) -> RunSpec:
        """Decodes the options in ``text``. If it hides secrets, reads the private file ``name``."""
        if HIDDEN not in text:
            return spec_of(text)
        path = self._out / SECRET_OPTIONS / f"{name}.json"
        if not path.exists():
            raise UsageError(f"{path} with the suite's secrets is missing. Start a new suite.")
        # Only the database is converted, so the file may have older names of faults.
        faults = {field: getattr(spec_of(text), field) for field in IN_SPEC}
        return replace(spec_of(path.read_text("utf-8")), **faults)

    def explores(self, suite: int) -> RunSpec | None:
        """The user's options, if the suite chooses its own combinations."""
        query = "select explores from suites where number = ?"
        (text,) = self._db.execute(query, (suite,)).fetchone()
        return self._with_secrets(f"suite-{suite}", text) if text else None

    @_transaction
    def set_subject(self, suite: int, subject: Subject) -> None:
        """Stores what a suite tests."""
        set_subject(self._db, suite, subject)

    def subject(self, suite: int) -> Subject | None:
        """What the last suite tests. None if an earlier version has begun it."""
        return subject_of(self._db, suite)

    @_transaction
    def set_hints(self, suite: int, hints: Sequence[str]) -> None:
        """Stores what such a suite cannot test."""
        text = "\n".join(" ".join(it.split()) for it in hints)
        self._db.execute("update suites set hints = ? where number = ?", (text, suite))

    @_transaction
    def set_checklist(self, suite: int, allowed: Sequence[str], needed_budget_s: float) -> None:
        """Stores which rows such a suite can reach."""
        set_checklist(self._db, suite, allowed, needed_budget_s)

    @_transaction
    def add_turn(self, suite: int, turn: Turn) -> None:
        """Stores what such a suite needs to know of a run, to choose the next ones."""
        sentence = public(turn.sentence, redactor_for(turn.spec))
        text = to_json(replace(turn, spec=public_spec(turn.spec), sentence=sentence)).decode()
        self._db.execute("insert into turns values (?, ?)", (suite, text))

    @_transaction
    def add_small_run(self, suite: int, failure: SuiteFailure, small: SmallRun) -> None:
        """Stores the reduction of a finding."""
        add_small_run(self._db, suite, failure, small)

    def turns(self, suite: int) -> list[Turn]:
        """The stored turns of a suite, in the order in which they ended."""
        rows = self._db.execute("select turn from turns where suite = ? order by rowid", (suite,))
        return [parse(text.encode(), Turn, FILE) for (text,) in rows]

    def next_seed(self, suite: int) -> int:
        """The first seed after those of the runs that have ended."""
        query = f"select max(r.seed) + 1 {RUNS} where c.suite = ?"
        return self._db.execute(query, (suite,)).fetchone()[0] or self.seeds(suite).start

    @_transaction
    def resume(self, suite: int, tested: Tested) -> None:
        """Prepares a suite for more runs. If the code has changed, it now counts as unknown.

        Forgets the runs that could not run, so that they are repeated.
        """
        query = "update suites set tested = '' where number = ? and tested != ?"
        self._db.execute(query, (suite, to_json(tested).decode()))
        query = (
            "delete from runs where word = ? and "
            "combination in (select number from combinations where suite = ?)"
        )
        self._db.execute(query, (RunOutcome.COULD_NOT_RUN.word, suite))

    @_transaction
    def end(self, suite: int) -> None:
        """Marks a suite as ended. It can still be resumed."""
        self._db.execute("update suites set ended = ? where number = ?", (_now(), suite))

    def last(self) -> int | None:
        """The number of the newest suite, or None if there is none."""
        (number,) = self._db.execute("select max(number) from suites").fetchone()
        return None if number is None else int(number)

    def seeds(self, suite: int) -> range:
        """The seeds of a suite. Each combination runs with each of them."""
        query = "select seed, seeds from suites where number = ?"
        first, count = self._db.execute(query, (suite,)).fetchone()
        return range(first, first + count)

    def combinations(self, suite: int) -> dict[int, Combination]:
        """The combinations of a suite by number, each with the outcomes of its runs so far."""
        return self._combinations(suite, self._with_secrets)

    def _combinations(
        self, suite: int, decode: Callable[[str, str], RunSpec]
    ) -> dict[int, Combination]:
        """Reads the combinations of a suite, with the totals of their runs.

        ``decode`` gets the name of a combination's file of secrets, and its stored spec.
        """
        planned = len(self.seeds(suite))
        query = "select number, spec, options from combinations where suite = ? order by number"
        outcomes_query = (
            "select word, count(*), total(wall_s) from runs where combination = ? "
            "group by word order by count(*) desc, word desc"
        )
        runs_query = "select faults, operations from runs where combination = ?"
        found = {}
        for number, spec, options in self._db.execute(query, (suite,)).fetchall():
            outcomes = self._db.execute(outcomes_query, (number,)).fetchall()
            runs = self._db.execute(runs_query, (number,)).fetchall()
            found[number] = Combination(
                spec=decode(f"combination-{number}", spec),
                options=options,
                planned=planned,
                words={word: count for word, count, _ in outcomes},
                seconds={word: wall_s for word, _, wall_s in outcomes},
                faults=sum(len(names.split()) for names, _ in runs),
                operations=sum(operations for _, operations in runs),
            )
        return found

    def has(self, combination: int, seed: int) -> bool:
        """Whether the run of this combination with this seed has ended."""
        query = "select 1 from runs where combination = ? and seed = ?"
        return self._db.execute(query, (combination, seed)).fetchone() is not None

    def place(self, combination: int, spec: RunSpec) -> Path:
        """The folder in which a run is kept. If the run is repeated, the folder is the same."""
        query = "select began from suites join combinations c on suite = suites.number"
        (began,) = self._db.execute(f"{query} where c.number = ?", (combination,)).fetchone()
        stamp = datetime.fromisoformat(began).strftime("%Y%m%dT%H%M%SZ")
        return self._out / spec.name / f"{stamp}-{spec.seed}.{combination}"

    def kept(self, suite: int, run: RunSummary) -> int:
        """The number of kept folders of runs that failed in the same way as ``run``."""
        if run.unaccepted:
            return min(kept(self._db, suite, finding) for finding in run.unaccepted)
        query = f"select count(*) {RUNS} where r.folder != '' and (suite, system, kind) = (?, ?, ?)"
        values = suite, run.spec.target, run.kind
        return int(self._db.execute(query, values).fetchone()[0]) if run.kind else 0

    @_transaction
    def add(self, combination: int, tried: RunSummary, folder: Path | None = None) -> None:
        """Stores a run that ended. If the run is stored already, nothing changes."""
        row = {
            "combination": combination,
            "seed": tried.spec.seed,
            "at": _now(),
            "found_s": None if tried.found_ns is None else tried.found_ns / 1e9,
            "folder": str(folder.relative_to(self._out)) if folder else "",
            "faults": " ".join(tried.faults),
            "operations": tried.operations,
        }
        row |= {name: getattr(tried, name) for name in _SUMMARY}
        if tried.exit_code or tried.before or tried.judged:
            redactor = redactor_for(tried.spec)
            row |= public({"sentence": tried.sentence, "before": tried.before}, redactor)
        names = ", ".join(row)
        values = ", ".join(f":{name}" for name in row)
        query = f"insert or ignore into runs ({names}) values ({values})"
        inserted = self._db.execute(query, row).rowcount
        if not inserted:
            return
        add_promises(self._db, combination, tried)
        add_figures(self._db, combination, tried)
        add_findings(self._db, combination, tried, str(row["folder"]))
        if tried.points:
            self._add_points(combination, tried)

    def outages(self, suite: int) -> list[Outages]:
        """The outages of a suite so far."""
        return outages_by_fault(measured(self._db, suite))

    @_transaction
    def keep_for_outage(self, combination: int, seed: int, folder: Path) -> None:
        """Notes the folder of a stored run that is kept only for its outage."""
        set_folder(self._db, combination, seed, str(folder.relative_to(self._out)))

    @_transaction
    def release_outdone(self, suite: int) -> list[Path]:
        """Forgets and returns the folders that were kept for an outage that is not the worst."""
        needed = {row.run.folder for row in self.outages(suite) if row.run}
        return [self._out / folder for folder in release_folders(self._db, suite, needed)]

    @_transaction
    def settle(self, combination: int, seed: int, word: str) -> None:
        """Gives an undecided run the outcome that it has without its doubt."""
        kind = "" if word == RunOutcome.PASSED.word else word
        of_this_run = "(combination, seed) = (?, ?)"
        query = f"update runs set word = ?, kind = ?, cause = '' where {of_this_run}"
        self._db.execute(query, (word, kind, combination, seed))
        self._db.execute(
            f"delete from findings where {of_this_run} and not is_accepted", (combination, seed)
        )

    def _add_points(self, combination: int, run: RunSummary) -> None:
        """Adds the visits of a run to the totals of its combination."""
        redactor = redactor_for(run.spec)
        query = (
            "insert into points values (?, ?, ?, ?) on conflict (combination, kind, name) "
            "do update set visits = visits + excluded.visits"
        )
        for kind, visits in run.points.items():
            for name, count in visits.items():
                self._db.execute(query, (combination, kind, public(name, redactor), count))

    def visits(self, combination: int) -> dict[str, int]:
        """How often the runs of a combination have visited each fault point that they have seen."""
        query = (
            "select name, sum(visits) from points where combination = ? "
            "and kind not in (?, ?) group by name"
        )
        return dict(self._db.execute(query, (combination, *OF_SERVERS)))

    def suite(self, number: int) -> Suite:
        """The complete result of a suite. :func:`_order_of_failure` sorts its failures."""
        query = "select began, ended, tested, hints, explores from suites where number = ?"
        began, ended, tested, hints, explores = self._db.execute(query, (number,)).fetchone()
        combinations = self._combinations(number, lambda _, text: spec_of(text))
        found = with_small_runs(self._db, number, failures(self._db, number, combinations))
        return Suite(
            number=number,
            began=began,
            ended=ended,
            combinations=tuple(combinations.values()),
            failures=tuple(sorted(found, key=_order_of_failure)),
            again=self._repeated_runs(number),
            covered=self._covered(number, hints) if explores else None,
            tested=tested_of(tested),
            points=self._visited_points(number),
            states=self._crash_states(combinations),
            checklist=checklist(self._db, number),
            accepted=accepted_findings(self._db, number, combinations),
            measured=measured(self._db, number),
            measured_before=measured_before(self._db, number),
            promises=promises(self._db, number),
        )

    def _repeated_runs(self, suite: int) -> tuple[Example, ...]:
        """The latest runs that were repeated after a problem of the host."""
        query = (
            f"select c.spec, r.seed, r.before, r.folder {RUNS} "
            "where c.suite = ? and r.before != '' order by r.at desc limit ?"
        )
        return tuple(
            Example(replace(spec_of(spec), seed=seed), problem, folder)
            for spec, seed, problem, folder in self._db.execute(query, (suite, AGAIN))
        )

    def _visited_points(self, suite: int) -> dict[str, Share]:
        """For each kind of fault point, how many of the discovered ones were visited."""
        query = (
            "select kind, sum(visited), count(*) from (select kind, max(visits) > 0 as visited "
            "from points join combinations on number = combination where suite = ? "
            "group by system, kind, name) group by kind"
        )
        return {
            kind: Share(visited, discovered)
            for kind, visited, discovered in self._db.execute(query, (suite,))
            if kind not in _NO_PLACES
        }

    def _crash_states(self, combinations: dict[int, Combination]) -> int:
        """Counts the crash states that the searches among these combinations have tried."""
        query = "select total(visits) from points where combination = ? and kind in (?, ?)"
        states = 0
        for number, combination in combinations.items():
            if mode_of(combination.spec).restores_disks:
                (visits,) = self._db.execute(query, (number, *OF_STATES)).fetchone()
                states += int(visits)
        return states

    def _covered(self, suite: int, hints: str) -> Covered:
        """Sums up the faults and the operations of a suite's conclusive runs."""
        query = f"select faults, operations {RUNS} where suite = ? and word in (?, ?, ?)"
        rows = self._db.execute(query, (suite, *WITH_VERDICT)).fetchall()
        faults = Counter(name for names, _ in rows for name in names.split())
        operations = sum(count for _, count in rows)
        return Covered(dict(faults.most_common()), operations, hints.splitlines())


def _order_of_failure(failure: SuiteFailure) -> tuple[bool, int, bool, int]:
    """Violations come first. Then the worse harm decides, then novelty, and then more runs."""
    harm_rank = failure.finding.harm.rank if failure.finding else 0
    return failure.word != "invalid", harm_rank, not failure.new, -failure.share.found


def _damaged(path: Path) -> EnvironmentFailure:
    return EnvironmentFailure(
        f"{path} is damaged. Delete it and start a new suite. The folders of the runs stay, but "
        "their findings then count as new."
    )


def _convert(db: sqlite3.Connection, version: int) -> None:
    """Brings a database to the current version, in one transaction."""
    with db:
        db.execute("begin immediate")
        convert(db, version)
        tables = PROMISES, FINDINGS, CHECKLISTS, REDUCTIONS, SUBJECTS, FIGURES
        for statement in (*_SCHEMA.split(";"), *tables):
            db.execute(statement)
        db.execute(f"pragma user_version = {STORED[FILE].version}")


def is_written(out: Path) -> bool:
    """Whether a process is writing results in the folder ``out`` now."""
    try:
        with (out / LOCK).open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    except OSError:
        pass
    return False


def _take(lock: int) -> None:
    """Locks the results for writing.

    This tries for 0.2 s, because :func:`is_written` may hold the lock for a moment.
    """
    for tries_left in reversed(range(10)):
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            break
        except BlockingIOError:
            if not tries_left:
                raise
            time.sleep(0.02)


def _now() -> str:
    return datetime.now(UTC).isoformat(timespec="milliseconds")


def pack(folder: Path) -> bytes:
    """Packs the folder of a run into bytes, which can be sent to another machine."""
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w:gz", compresslevel=3) as file:
        file.add(folder, arcname=".")
    return content.getvalue()


def unpack(packed: bytes, folder: Path) -> None:
    """Replaces ``folder`` by the folder that is packed in ``packed``.

    The files are unpacked into a temporary folder, which is renamed to ``folder`` at the end. So
    ``folder`` is never incomplete. Symbolic links are left out.
    """
    temporary = folder.with_name(f".{folder.name}")
    shutil.rmtree(temporary, ignore_errors=True)
    try:
        _extract(packed, temporary)
        shutil.rmtree(folder, ignore_errors=True)
        temporary.rename(folder)
    finally:
        shutil.rmtree(temporary, ignore_errors=True)


def _extract(packed: bytes, half: Path) -> None:
    """Writes the packed files into the folder ``half``. Private files stay private."""
    with tarfile.open(fileobj=io.BytesIO(packed)) as file:
        # Before Python 3.11.4, ``extractall`` cannot keep the files inside the folder.
        for member in file:
            if not (member.isfile() or member.islnk()):
                continue
            # ``relative_to`` raises ValueError if the name leads out of the folder.
            path = half / (half / member.name).resolve().relative_to(half.resolve())
            path.parent.mkdir(parents=True, exist_ok=True)
            path.touch(0o666 if member.mode & READ_BY_OTHERS else PRIVATE)
            with path.open("wb") as copy:
                shutil.copyfileobj(file.extractfile(member) or io.BytesIO(), copy)
