"""Tests the example store as a user would: from its Compose file, and in running containers."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.runtime.docker import compose_config
from harness.runtime.docker.engine import Engine
from harness.store import load_run
from harness.store.node_logs import read_logs
from tests.cli.commands import ROOT, SLOW_START, command, environment, harness_process
from tests.compose.compose_files import remove_built_images
from tests.support import audit

pytestmark = pytest.mark.docker

STORE = ROOT / "examples" / "store"
PROJECT = "quorum-test-store"


@pytest.fixture(scope="module")
def engine(image: str) -> Iterator[Engine]:
    """Returns the Docker engine. After the tests, removes the image of the example store."""
    engine = Engine.connect()
    yield engine
    remove_built_images(STORE)
    engine.close()


def compose_store(*words: str) -> None:
    file = str(STORE / "docker-compose.yml")
    subprocess.run([*compose_config.command(), "-p", PROJECT, "-f", file, *words], check=True)


@pytest.fixture
def running_store(engine: Engine) -> Iterator[None]:
    try:
        compose_store("up", "-d")
        yield
    finally:
        compose_store("down", "-t", "1", "--rmi", "all")


def test_a_compose_file_as_it_is(engine: Engine, tmp_path: Path) -> None:
    """The verdict reports that the example store breaks its promise during a partition.

    The store acknowledges writes before they are replicated, and a leader that is cut off continues
    to serve. The partition lasts until the live check has found a violation.
    """
    arguments = command(
        *("first_fault_until_violation", "run", "--compose", str(STORE / "docker-compose.yml")),
        *("--client", str(STORE / "client.py"), "--nemesis", "partition:leader"),
        *("--time-limit", "12", "--rate", "50", SLOW_START),
        module="tests.support.load",
    )
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    run = subprocess.Popen(arguments, cwd=tmp_path, env=environment(), text=True, **pipes)
    with run:
        try:
            output, _ = run.communicate()
        finally:
            run.kill()
    assert run.returncode == 1, output
    assert "store · register · partition:leader · docker · 3 nodes" in output
    assert re.search(r"partition [abc] \| ", output)
    assert not audit.on_engine(run.pid)
    (folder,) = (tmp_path / "runs").glob("*/2*")
    assert "serves" in (folder / "nodes" / "a" / "log.txt").read_text()
    log = read_logs(folder, load_run(folder).origin_ns, 0)["a"]
    assert len(log.received_ns) == log.text.count("\n") and log.received_ns[0] < 0


@pytest.mark.soak
@pytest.mark.usefixtures("running_store")
def test_containers_that_run_are_left_running(engine: Engine, tmp_path: Path) -> None:
    """The harness tests containers that already run, and leaves them running afterwards.

    One fault kills all containers. They start again in another order, and so swap their addresses.
    Cuts and pauses must affect the right nodes nevertheless.
    """
    done = harness_process(
        *("run", "--containers", f"com.docker.compose.project={PROJECT}"),
        *("--client", str(STORE / "client.py"), "--nemesis", "kill:all,partition:one,pause:one"),
        *("--time-limit", "12", "--keep-going", "--seed", "3", "--json", SLOW_START),
        cwd=tmp_path,
        timeout_s=540,
        module="tests.support.long_lease",
    )
    assert done.returncode == 1, done.stdout + done.stderr
    (faults,) = (tmp_path / "runs").glob("*/2*/faults.jsonl")
    records = [json.loads(line)["record"] for line in faults.read_text().splitlines()]
    ended = {it["id"]: it for it in records}.values()
    assert {it["kind"] for it in ended} == {"kill", "partition", "pause"}
    proofs = [it[part] for it in ended for part in ("took_effect", "healed")]
    assert not [it["words"] for it in proofs if not it["holds"]]
    found = engine.containers(f"com.docker.compose.project={PROJECT}")
    assert len(found) == 3 and all(it.state == "running" for it in found)


@pytest.mark.soak
def test_a_walk_hops_between_the_containers_of_a_compose_file(engine, tmp_path):
    system = "--compose", str(STORE / "docker-compose.yml"), "--client", str(STORE / "client.py")
    walk = "--nemesis", "walk:servers", "--time-limit", "10"
    done = harness_process("run", *system, *walk, SLOW_START, cwd=tmp_path)
    assert done.returncode == 1 and "lost data" in done.stdout, done.stdout
    parts = load_run(tmp_path / "runs/latest").ordinary_faults
    assert {"partition", "kill"} <= {part.kind for part in parts if part.proven}
