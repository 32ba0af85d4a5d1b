"""Compares the commits per CPU second of the harness with those of a bare loop.

    python -m benchmarks.load POSTGRESQL_URL [--seconds 15] [--client sql] [OPTIONS OF THE RUN]

The bare loop has the same driver, the same statements and as many connections. Its transactions are
made in advance, and it records and checks nothing. The server's CPU time does not count.

"load" has the CPU time of all processes of the harness during the load, with the live check.
"command" also has the start, the final reads, the checks and the report. The benchmark needs Linux,
and replaces the schema harness_benchmark.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import pickle
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

import psycopg

from benchmarks.load import clients
from harness import Failed
from harness.core.history.steps import steps_of
from harness.core.operations import Outcome
from harness.core.util.gc_control import gc_disabled
from harness.store import load_run

CLIENTS = 10
SCHEMA = "harness_benchmark"
RUN = (
    f"run --seed 1 --concurrency {CLIENTS} --isolation serializable --workload list-append "
    "--rate 0 --txn-pause 0 --txn-keys 1000 --txn-contention 0"
)


class Measured(NamedTuple):
    """The committed transactions of a run, and CPU seconds."""

    commits: list[Any]
    load_s: float
    command_s: float


def cpu_s(root: int) -> float:
    """The CPU time of a process and of all its descendants, including those that have ended."""
    fields = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):
            fields[int(path.parent.name)] = path.read_text().rpartition(")")[2].split()
    tree = [root]
    for parent in tree:
        tree += [pid for pid, it in fields.items() if int(it[1]) == parent]
    return sum(int(it) for pid in tree for it in fields[pid][11:15]) / os.sysconf("SC_CLK_TCK")


def new_schema(*statements: str) -> None:
    with clients.connect() as connection:
        connection.execute(f"DROP SCHEMA IF EXISTS {SCHEMA} CASCADE; CREATE SCHEMA {SCHEMA}")
        for statement in statements:
            connection.execute(statement)


def run_harness(folder: Path, *options: str) -> Measured:
    new_schema(clients.CREATE)
    command = [sys.executable, "-m", "harness", *RUN.split(), *options]
    before, at, lines = sum(os.times()[2:4]), {}, []
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, text=True) as process:
        for line in process.stdout or ():
            lines.append(line)
            if (phase := line.rpartition("  ")[2].strip()) in ("load", "recovery"):
                at[phase] = cpu_s(process.pid)
    if process.returncode:
        sys.exit("".join(lines))
    operations = load_run(folder / "runs/latest").history.operations
    calls = (it.call for it in operations if it.outcome is Outcome.OK and not it.final)
    commits = [[it[:2] if it[0] == "r" else it for it in steps_of(call)] for call in calls]
    return Measured(commits, at["recovery"] - at["load"], sum(os.times()[2:4]) - before)


class Replaying(clients.Blocking):
    """Sends the statements that the harness's SQL client has sent."""

    def transaction(self, ops: Any) -> list[Any]:
        cursor, answers = self.cursor, []
        try:
            for text, parameters, has_rows in ops:
                cursor.execute(text, parameters)
                if has_rows:
                    answers.append(cursor.fetchall())
        except (psycopg.OperationalError, psycopg.IntegrityError) as error:
            cursor.execute("ROLLBACK")
            raise Failed(error.sqlstate) from None
        return answers


def noted_statements(folder: Path, *options: str) -> tuple[list[str], list[Any]]:
    """Makes a run. Returns its definitions of tables, and the statements of its load's commits."""
    commits = len(run_harness(folder, *class_options("Noting"), *options).commits)
    definitions, committed, begun = [], [], dict[int, list[Any]]()
    for connection, text, *rest in pickle.loads((folder / "statements.pickle").read_bytes()):
        if text.startswith("CREATE"):
            definitions.append(text)
        elif text.startswith(("BEGIN", "START")):
            begun[connection] = [(text, *rest)]
        elif connection in begun:
            begun[connection].append((text, *rest))
            if text == "COMMIT":
                committed.append(begun.pop(connection))
    return definitions, committed[:commits]


def in_threads(kind: type[clients.Blocking], transactions: Sequence[Any]) -> float:
    """The commits per CPU second of a bare loop in each of some threads."""
    waiting, connected = iter(transactions), [kind() for _ in range(CLIENTS)]

    def loop(client: clients.Blocking) -> int:
        commits = 0
        with closing(client):
            for ops in waiting:
                try:
                    client.transaction(ops)
                    commits += 1
                except Failed:
                    pass
        return commits

    with ThreadPoolExecutor(CLIENTS) as pool:
        return per_cpu_second(lambda: sum(pool.map(loop, connected)))


def in_tasks(transactions: Sequence[Any]) -> float:
    """The commits per CPU second of a bare loop in each of some tasks."""
    waiting = iter(transactions)

    async def loop() -> int:
        client, commits = clients.Awaiting(), 0
        for ops in waiting:
            try:
                await client.transaction(ops)
                commits += 1
            except Failed:
                pass
        await client.close()
        return commits

    async def loops() -> int:
        return sum(await asyncio.gather(*(loop() for _ in range(CLIENTS))))

    return per_cpu_second(lambda: asyncio.run(loops()))


def per_cpu_second(work: Callable[[], int]) -> float:
    with gc_disabled():  # The collector would visit the transactions that were made in advance.
        before = time.process_time()
        return work() / (time.process_time() - before)


def class_options(name: str) -> list[str]:
    return ["--runtime", "none", "--client", f"{clients.__file__}:{name}"]


def compare(client: str, folder: Path, seconds: str, more: list[str]) -> tuple[Measured, float]:
    """Measures the harness, and then the commits per CPU second of the bare loop."""
    limit = ["--time-limit", seconds]
    if client == "sql":
        # With these reads, a bug of PostgreSQL before 15.20 would end the load.
        sql = [*limit, "--sql-variety", "no-writing-reads"]
        definitions, transactions = noted_statements(folder, *sql)
        measured = run_harness(folder, "--sql", os.environ["BENCHMARK_URL"], *sql, *more)
        new_schema(*definitions)
        return measured, in_threads(Replaying, transactions)
    measured = run_harness(folder, *class_options(client.title()), *limit, *more)
    new_schema(clients.CREATE)
    if client == "blocking":
        return measured, in_threads(clients.Blocking, measured.commits)
    return measured, in_tasks(measured.commits)


def main() -> None:
    """Prints a line for each kind of client."""
    kinds = ["sql", "blocking", "awaiting"]
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("url")
    parser.add_argument("--seconds", default="15")
    parser.add_argument("--client", action="append", choices=kinds)
    options, more = parser.parse_known_args()
    os.environ["BENCHMARK_URL"] = options.url
    os.environ["PGOPTIONS"] = f"-c synchronous_commit=off -c search_path={SCHEMA}"
    for client in options.client or kinds:
        with TemporaryDirectory() as folder:
            measured, bare = compare(client, Path(folder), options.seconds, more)
        commits = len(measured.commits)
        load, command = commits / measured.load_s, commits / measured.command_s
        print(
            f"{client:9} {commits:7,} commits; per CPU second: bare loop {bare:6,.0f}, load "
            f"{load:6,.0f} ({load / bare:.0%}), command {command:6,.0f} ({command / bare:.0%})"
        )


if __name__ == "__main__":
    main()
