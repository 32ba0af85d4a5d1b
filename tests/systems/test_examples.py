"""Runs the commands that ``examples/`` describes.

They test third-party servers with their usual client libraries.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.packages import need_file
from tests.support.rates import at_rate, first_conclusive, reports
from tests.systems.examples import run

pytestmark = [pytest.mark.systems, pytest.mark.soak]


@pytest.mark.docker
def test_in_docker_mariadb_passes(tmp_path: Path) -> None:
    need_file("mariadbd", "mariadb-server-core")
    code, output = first_conclusive(
        lambda seed: run("mariadb", f"--time-limit 10 --seed {seed}", tmp_path, "docker")
    )
    assert code == 0, output


@pytest.mark.netns
def test_in_netns_postgresql_passes(tmp_path: Path) -> None:
    code, output = first_conclusive(
        lambda seed: run("postgresql", f"--time-limit 8 --seed {seed}", tmp_path)
    )
    assert code == 0, output


@pytest.mark.netns
@pytest.mark.timeout(1800)  # On a busy machine, each of its runs can take minutes.
def test_in_netns_a_redis_cluster_loses_writes(tmp_path: Path) -> None:
    # More clients use more keys at once, so that the master that is cut off has one of them.
    more = "--nemesis partition --time-limit 8 --concurrency 20 --rate 200"
    more += " --keep-going"  # A stale read would end the run before the loss.
    at_rate(
        1, 8, lambda seed: run("redis", f"{more} --seed {seed}", tmp_path), reports("lost data")
    )


@pytest.mark.netns
def test_in_netns_etcd_passes_twice_in_one_process(tmp_path: Path) -> None:
    # gRPC keeps its threads after the first run, but the second run has another network.
    more = "--nemesis none --time-limit 3 --test-count 2 --jobs 1"
    code, output = first_conclusive(lambda seed: run("etcd", f"{more} --seed {seed}", tmp_path))
    assert code == 0, output


@pytest.mark.netns
@pytest.mark.parametrize("system", ["etcd", "mongodb"])
def test_in_netns_transactions_pass(system: str, tmp_path: Path) -> None:
    example = f"{system}/transactions.py"
    code, output = first_conclusive(
        lambda seed: run(example, f"--time-limit {20 * seed} --seed {seed}", tmp_path)
    )
    assert code == 0, output


@pytest.mark.netns
def test_in_netns_a_log_in_nats_passes(tmp_path: Path) -> None:
    need_file("nats-server", "nats-server")
    # After a fault, the replicas of Debian's NATS 2.9 sometimes differ.
    code, output = first_conclusive(
        lambda seed: run("nats", f"--nemesis none --time-limit 3 --seed {seed}", tmp_path)
    )
    assert code == 0, output
