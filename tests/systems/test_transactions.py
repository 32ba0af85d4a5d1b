"""Tests the isolation levels of real databases, with the options of ``examples/isolation.toml``."""

from __future__ import annotations

import json
import os
import shlex
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from harness.optional.sql import variety
from harness.reports.words import spec_command
from harness.runs.plan.config import combinations
from isolation_table import SUITE, described
from tests.cli.commands import ROOT, SLOW_START, UNTIL_FOUND, command, environment, need
from tests.support.packages import need_file, need_programs
from tests.support.rates import first_conclusive

pytestmark = [pytest.mark.systems, pytest.mark.soak, pytest.mark.netns]

DEBIAN = {
    "PostgreSQL 15": ("/usr/lib/postgresql/15/bin/postgres", "postgresql-15"),
    "MariaDB Galera": ("wsrep_sst_rsync", "mariadb-server"),
    "MariaDB": ("mariadbd", "mariadb-server-core"),
    "etcd": ("etcd", "etcd-server"),
}
CONDA = {"PostgreSQL 18": "conda:postgresql@18", "MongoDB": "conda:mongodb@8.0"}


def run(
    database: str, asked: str, folder: Path, *more: str, faults: bool = False
) -> tuple[int, dict[str, Any]]:
    """Runs a case of examples/isolation.toml. Returns the exit code and the level's check."""
    need("netns")
    name, path = database.partition(",")[0].removesuffix(" with a replica"), os.environ["PATH"]
    if name in CONDA:
        path = f"{need_programs(CONDA[name])}:{path}"
    else:
        need_file(*DEBIAN[name])
    (spec,) = (
        it
        for it, _ in combinations(ROOT / SUITE)
        if described(it) == (database, asked) and bool(it.nemeses) == faults
    )

    def once(seed: int) -> tuple[int, str]:
        # Each attempt is longer, because a busy machine commits fewer transactions per second.
        seconds = spec.time_limit_s if faults else 8 * seed**2
        attempt = replace(spec, seed=seed, keep_going=False, time_limit_s=seconds)
        words = shlex.split(spec_command(attempt))[1:]
        done = subprocess.run(
            command(*words, SLOW_START, *more, "--json", "--out", str(folder)),
            env={**environment(), "PATH": path},
            cwd=ROOT,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode in (0, 1, 4), done.stdout + done.stderr
        return done.returncode, done.stdout

    code, output = first_conclusive(once)
    checks = json.loads(output.splitlines()[-1])["checkers"]
    return code, next(it for it in checks.values() if it.get("strength"))


def kinds(check: dict[str, Any]) -> set[str]:
    return {it["kind"] for it in check["anomalies"]}


def test_in_netns_postgresql_is_serializable(tmp_path: Path) -> None:
    # Version 18.6 has a published bug with an upsert that only reads. Lists are never replaced.
    left_out = "writing-reads", "delete-insert", "conditional-delete"
    forms = ",".join(name for name in variety.NAMES if name not in left_out)
    code, check = run("PostgreSQL 18", "serializable", tmp_path, "--sql-variety", forms)
    assert code == 0 and check["strength"]["levels"]["serializable"] == "valid", check


def test_in_netns_repeatable_read_of_postgresql_has_write_skew(tmp_path: Path) -> None:
    more = ("--promise", "serializable", *UNTIL_FOUND)
    code, check = run("PostgreSQL 18", "repeatable read", tmp_path, *more)
    assert code == 1 and kinds(check) == {"G2-item"}, check
    assert check["strength"]["levels"]["snapshot-isolation"] != "invalid"


def test_in_netns_repeatable_read_of_mariadb_is_only_read_committed(tmp_path: Path) -> None:
    more = ("--promise", "snapshot-isolation", *UNTIL_FOUND)
    code, check = run("MariaDB", "repeatable read", tmp_path, *more)
    assert code == 1 and check["strength"]["levels"]["read-committed"] != "invalid", check


def test_in_netns_the_write_skew_of_postgresql_12_3_is_found(tmp_path: Path) -> None:
    path = f"{need_programs('conda:postgresql@12.3')}:/usr/bin:/bin"
    server = f"env PATH={path} sh examples/postgresql/postgresql.sh {{address}} {{address}}"
    more = ("--server", server, "--sql-variety", "all", *UNTIL_FOUND)
    code, check = run("PostgreSQL 15", "serializable", tmp_path, *more)
    assert code == 1 and kinds(check) == {"G2-item"}, check


def test_in_netns_mongodb_keeps_snapshot_isolation(tmp_path: Path) -> None:
    code, check = run("MongoDB", "snapshot", tmp_path)
    assert code == 0, check


def test_in_netns_etcd_has_no_phantoms(tmp_path: Path) -> None:
    code, check = run("etcd", "–", tmp_path, "--workload", "closed-predicate")
    assert code == 0 and check["strength"]["levels"]["strict-serializable"] == "valid", check


@pytest.mark.parametrize(
    ("database", "asked"),
    [
        ("PostgreSQL 18, predicates", "serializable"),
        ("PostgreSQL 18 with a replica", "read committed"),
        ("MariaDB", "serializable"),
        ("etcd", "–"),
    ],
)
def test_in_netns_a_level_holds_during_faults(database: str, asked: str, tmp_path: Path) -> None:
    # Without a binary log, a kill can undo a commit that was read (contributing/rules.md).
    durable = "sh examples/mariadb/mariadb.sh {address} --log-bin=bin --sync-binlog=1"
    more = ("--server", durable) if database == "MariaDB" else ()
    code, check = run(database, asked, tmp_path, *more, faults=True)
    assert code == 0, check


def test_in_netns_repeatable_read_of_postgresql_has_phantoms(tmp_path: Path) -> None:
    more = ("--promise", "serializable", *UNTIL_FOUND)
    code, check = run("PostgreSQL 18, predicates", "repeatable read", tmp_path, *more)
    assert code == 1 and check["strength"]["levels"]["snapshot-isolation"] != "invalid", check


def test_in_netns_galera_is_not_serializable(tmp_path: Path) -> None:
    code, check = run("MariaDB Galera", "serializable", tmp_path, *UNTIL_FOUND)
    assert code == 1, check


def test_in_netns_the_example_of_postgresql_survives_a_power_loss(tmp_path: Path) -> None:
    more = ("--nemesis", "power", "--time-limit", "10")
    code, check = run("PostgreSQL 15", "serializable", tmp_path, *more)
    assert code == 0, check
